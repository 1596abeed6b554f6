package amqp_test

import (
	"sync"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/protocol/amqp091"
)

func defaultCloseWithin(config *server.Config) { config.CloseWithin = 0 }

// A shutdown interrupts the bind. The publish behind it must not be confirmed as unroutable.
func TestNoRequestRunsAfterAnInterruptedOne(t *testing.T) {
	withCluster(t, defaultCloseWithin, func(t *testing.T, c *testCluster) {
		through := c.followers()[0]
		conn, ch := c.dial(through)
		q := ch.Queue("q")
		ch.Confirm()
		ch.Put("amq.fanout", "", "unroutable")
		ch.Settled(1, 1)
		c.isolate(through)
		ch.Send(&amqp091.QueuePurge{Queue: q, NoWait: true}, &amqp091.QueueBind{Queue: q, Exchange: "amq.fanout", NoWait: true})
		ch.Put("amq.fanout", "", "m")
		advance(10 * time.Millisecond)
		var stopping sync.WaitGroup
		defer stopping.Wait()
		stopping.Go(through.end)
		advance(10 * time.Millisecond)
		c.net.Heal()
		for _, m := range readUntilClosed(conn) {
			t.Errorf("got %s, want only connection.close", amqptest.Describe(m))
		}
		conn.Cut()
	})
}

// Each node has a client with an unacknowledged delivery, whose session needs a leader to close.
func TestShutdownIsQuick(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		stops  func(c *testCluster) []*member
		within time.Duration
	}{
		"follower":  {func(c *testCluster) []*member { return c.followers()[:1] }, 500 * time.Millisecond},
		"leader":    {func(c *testCluster) []*member { return []*member{c.leader()} }, 500 * time.Millisecond},
		"followers": {(*testCluster).followers, 3 * time.Second},
		"all nodes": {func(c *testCluster) []*member { return c.members[:] }, 3 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			withCluster(t, defaultCloseWithin, func(t *testing.T, c *testCluster) {
				stops, clients := test.stops(c), []*amqptest.Conn{}
				for _, m := range stops {
					conn, ch := c.dial(m)
					conn.Fill(ch.Queue(m.name), "m")
					ch.MustGet(m.name)
					clients = append(clients, conn)
				}
				began := time.Now()
				var stopping sync.WaitGroup
				for i, m := range stops {
					stopping.Go(func() { c.stop(m) })
					stopping.Go(func() { clients[i].ExpectClose(amqp091.ConnectionForced, 0, "") })
				}
				stopping.Wait()
				took := time.Since(began)
				if t.Logf("stopped in %v", took); took > test.within {
					t.Errorf("the shutdown took %v, want at most %v", took, test.within)
				}
			})
		})
	}
}
