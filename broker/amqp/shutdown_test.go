package amqp_test

import (
	"sync"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/protocol/amqp091"
)

func defaultCloseWithin(config *server.Config) { config.CloseWithin = 0 }

// slowNetwork is a latency at which a request is still in flight to the leader when
// stopDuringRequest stops its node.
const slowNetwork = 20 * time.Millisecond

// stopDuringRequest begins to stop a follower just after its clients' frames have arrived. The
// caller must call wait.
func stopDuringRequest(m *nodetest.Node) (wait func()) {
	advance(slowNetwork + slowNetwork/2)
	var stopping sync.WaitGroup
	stopping.Go(m.Stop)
	return stopping.Wait
}

// A shutdown interrupts the bind. The publish behind it must not be confirmed as unroutable.
func TestNoRequestRunsAfterAnInterruptedOne(t *testing.T) {
	withCluster(t, defaultCloseWithin, func(t *testing.T, c *testCluster) {
		through := c.Followers()[0]
		conn, ch := c.dial(through)
		q := ch.Queue("q")
		ch.Confirm()
		ch.Put("amq.fanout", "", "unroutable")
		ch.Settled(1, 1)
		c.Net.Delay(slowNetwork)
		ch.Send(&amqp091.QueuePurge{Queue: q, NoWait: true}, &amqp091.QueueBind{Queue: q, Exchange: "amq.fanout", NoWait: true})
		ch.Put("amq.fanout", "", "m")
		defer stopDuringRequest(through)()
		for _, m := range readUntilClosed(conn) {
			t.Errorf("got %s, want only connection.close", amqptest.Describe(m))
		}
		conn.Cut()
	})
}

func TestShutdownConfirmsPublishesInFlight(t *testing.T) {
	withCluster(t, defaultCloseWithin, func(t *testing.T, c *testCluster) {
		through := c.Followers()[0]
		conn, ch := c.dial(through)
		conn.Fill(ch.Queue("q"), "first")
		ch.Confirm()
		c.Net.Delay(slowNetwork)
		ch.Put("", "q", "in flight")
		defer stopDuringRequest(through)()
		ch.Settled(1, 1)
		conn.ExpectClose(amqp091.ConnectionForced, 0, "")
	})
}

// A shutdown interrupts whatever the connection is waiting for, and remains the reason for the close.
func TestShutdownIsTheReasonForInterruptedRequests(t *testing.T) {
	t.Parallel()
	for name, wait := range map[string]func(ch *amqptest.Channel){
		"exchange lookup": func(ch *amqptest.Channel) { ch.Put("amq.direct", "", "m") },
		"mandatory":       func(ch *amqptest.Channel) { ch.PutMandatory("amq.direct", "", "m") },
		"channel.open":    func(ch *amqptest.Channel) { ch.Conn.Send(2, &amqp091.ChannelOpen{}) },
		"update-secret":   func(ch *amqptest.Channel) { ch.Conn.Send(0, &amqp091.ConnectionUpdateSecret{}) },
		"close after a request": func(ch *amqptest.Channel) {
			ch.Send(&amqp091.QueueDeclare{Queue: "a", NoWait: true}, &amqp091.QueueDeclare{Queue: "b", NoWait: true})
			ch.Conn.Send(0, &amqp091.ConnectionClose{ReplyCode: 200})
		},
	} {
		t.Run(name, func(t *testing.T) {
			withCluster(t, defaultCloseWithin, func(t *testing.T, c *testCluster) {
				through := c.Followers()[0]
				conn, ch := c.dial(through)
				c.Net.Delay(slowNetwork)
				wait(ch)
				defer stopDuringRequest(through)()
				conn.ExpectClose(amqp091.ConnectionForced, 0, "broker forced connection closure with reason 'shutdown'")
			})
		})
	}
}

// Each node has a client with an unacknowledged delivery, whose session needs a leader to close.
func TestShutdownIsQuick(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		stops  func(c *testCluster) []*nodetest.Node
		within time.Duration
	}{
		"follower":  {func(c *testCluster) []*nodetest.Node { return c.Followers()[:1] }, 500 * time.Millisecond},
		"leader":    {func(c *testCluster) []*nodetest.Node { return []*nodetest.Node{c.Leader()} }, 500 * time.Millisecond},
		"followers": {(*testCluster).Followers, 3 * time.Second},
		"last node": {func(c *testCluster) []*nodetest.Node { return []*nodetest.Node{c.Followers()[0]} }, 3 * time.Second},
		"all nodes": {func(c *testCluster) []*nodetest.Node { return c.Nodes }, 3 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			withCluster(t, defaultCloseWithin, func(t *testing.T, c *testCluster) {
				stops, clients := test.stops(c), []*amqptest.Conn{}
				for _, m := range stops {
					conn, ch := c.dial(m)
					conn.Fill(ch.Queue(m.ID), "m")
					ch.MustGet(m.ID)
					clients = append(clients, conn)
				}
				if name == "last node" {
					for _, m := range c.Others(stops[0]) {
						m.Kill()
					}
				}
				began := time.Now()
				var stopping sync.WaitGroup
				for i, m := range stops {
					stopping.Go(m.Stop)
					stopping.Go(func() { clients[i].ExpectClose(amqp091.ConnectionForced, 0, "") })
				}
				stopping.Wait()
				took := time.Since(began)
				t.Logf("stopped in %v", took)
				if took > test.within {
					t.Errorf("the shutdown took %v, want at most %v", took, test.within)
				}
			})
		})
	}
}
