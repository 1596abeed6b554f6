package resume

import (
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// connectOtherVhost creates the vhost "b" with the queue "q", and returns a channel with confirms.
func (c *testCluster) connectOtherVhost() *amqptest.Channel {
	c.administer(func(s *broker.Session) error { return s.PutVhost(c.t.Context(), "b") })
	conn := c.dialHolder()
	conn.Open(amqptest.Options{Vhost: "b"})
	ch := conn.Channel(1)
	ch.Queue("q")
	ch.Confirm()
	return ch
}

func TestSlowUploadGivesWayToAnotherVhost(t *testing.T) {
	skipIfShort(t)
	onCluster(t, func(t *testing.T, c *testCluster) {
		other, slow := c.connectOtherVhost(), c.connect()
		announce(slow, slow.Queue("q"), maxMessage)
		sendBody(slow, 512<<10)
		for range 3 { // these wait for their turn, and will never finish
			ch := c.connect()
			announce(ch, "q", maxMessage)
			sendBody(ch, 512<<10)
		}
		var publisher sync.WaitGroup
		defer publisher.Wait()
		publisher.Go(func() { other.Put("", "q", strings.Repeat("x", overHalf)) })
		for range 2 {
			c.pass(4 * time.Second)
			sendBody(slow, 512<<10)
		}
		m := slow.Conn.Expect(0, amqp091.ConnectionCloseID).Method.(*amqp091.ConnectionClose)
		if !strings.Contains(m.ReplyText, "another virtual host") {
			t.Errorf("got %q", m.ReplyText)
		}
		other.Settled(1, 1)
		if left := c.leader().Broker().Stats().Connections; left != 4 {
			t.Errorf("%d connections are left; no other upload should have gone first", left)
		}
	}, smallBudgets)
}

// If equal messages displaced each other, neither of two slow clients would ever finish.
func TestSlowUploadKeepsItsTurnAgainstAnEqualOne(t *testing.T) {
	skipIfShort(t)
	onCluster(t, func(t *testing.T, c *testCluster) {
		other, slow := c.connectOtherVhost(), c.connect()
		slow.Confirm()
		announce(slow, slow.Queue("q"), overHalf)
		sendBody(slow, 512<<10+1)
		c.pass(time.Second)
		var publisher sync.WaitGroup
		defer publisher.Wait()
		publisher.Go(func() { other.Put("", "q", strings.Repeat("x", overHalf)) })
		for range 7 {
			c.pass(3 * time.Second)
			sendBody(slow, 512<<10)
		}
		slow.Settled(1, 1)
		other.Settled(1, 1)
	}, smallBudgets)
}

// The receiving node keeps a second copy of a mandatory body, in case it must return it.
func TestMandatoryUploadCountsTwice(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		const size = 5 << 20
		for range 3 {
			ch := c.connect()
			publish := amqp091.BasicPublish{RoutingKey: []byte("q"), Mandatory: true}
			ch.Raw(amqp091.AppendHeader(publish.AppendFrame(nil, ch.Number), ch.Number, size, nil))
			sendBody(ch, 512<<10)
		}
		c.pass(2 * time.Second)
		if n := c.leader().Machine().Totals().UploadBytes; n != 2*512<<10 {
			t.Errorf("%d bytes are uploaded, want those of two messages", n)
		}
	}, func(c *server.Config) { c.Memory.Budget = 96 << 20 }) // uploads may take 24 MiB
}

func (c *testCluster) expectShortage(b *broker.Broker, want string) {
	c.t.Helper()
	if got := strings.Join(b.Shortages(), "\n"); !strings.Contains(got, want) {
		c.t.Errorf("the shortages are %q, want %q", got, want)
	}
}

func TestBodyAboveVhostLimitTakesNoTurn(t *testing.T) {
	const size = 1<<20 + 1 // only one fits at a time
	for _, limit := range []string{"max-bytes", "max-stored-bytes"} {
		t.Run(limit, func(t *testing.T) {
			onCluster(t, func(t *testing.T, c *testCluster) {
				c.administer(func(s *broker.Session) error { return s.PutLimit(t.Context(), fsm.PutLimit{Name: limit, Value: 1000}) })
				other, slow := c.connectOtherVhost(), c.connect()
				slow.Confirm()
				announce(slow, slow.Queue("q"), size)
				sendBody(slow, 768<<10)
				c.await("the first byte alone", func() bool { return c.uploadBytes() == 1 })
				other.Put("", "q", strings.Repeat("x", size))
				other.Settled(1, 1)
				c.Crash(c.nodes[oldLeader], 0)
				sendBody(slow, size-768<<10)
				slow.Expect(amqp091.BasicNackID)
				tx := slow.Conn.Channel(2)
				tx.Call(&amqp091.TxSelect{})
				tx.Put("", "q", strings.Repeat("x", size))
				tx.Send(&amqp091.TxCommit{})
				if m := tx.Expect(amqp091.ChannelCloseID).Method.(*amqp091.ChannelClose); m.ReplyCode != 406 {
					t.Errorf("got %s", amqptest.Describe(m))
				}
				slow.ExpectDepth("q", 0)
				c.await("the uploads to be dropped", func() bool { return c.uploadBytes() == 0 })
			}, smallBudgets)
		})
	}
}

func TestSlowReaderGivesWayToAnotherVhost(t *testing.T) {
	skipIfShort(t)
	for name, r := range map[string]role{"leader": oldLeader, "follower": third} {
		t.Run(name, func(t *testing.T) {
			onCluster(t, func(t *testing.T, c *testCluster) {
				other, slow := c.connectOtherVhost(), c.connectTo(r)
				slow.Put("", slow.Queue("q"), strings.Repeat("x", 3<<20))
				slow.ExpectDepth("q", 1)
				other.Put("", "q", strings.Repeat("x", 1<<20+1))
				other.Settled(1, 1)
				slow.Send(&amqp091.BasicConsume{Queue: "q", NoWait: true})
				c.pass(time.Second)
				other.Send(&amqp091.BasicConsume{Queue: "q", NoWait: true})
				c.pass(2 * time.Second)
				c.expectShortage(c.leader().Broker(), `large deliveries wait for memory in vhost "b"; vhost "/" holds 3`)
				c.pass(11 * time.Second) // less than the timeout of a write
				c.connect().ExpectDepth("q", 1)
				other.Deliver()
			}, smallBudgets)
		})
	}
}

func TestLastSocketsAreForOtherVhosts(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		b := c.leader().Broker()
		for range 6 {
			c.connectTo(oldLeader)
		}
		conn, _ := c.dialNative(new(atomic.Int64))
		if _, err := b.ClaimSocket("/", "guest"); err == nil {
			t.Error("one vhost got all sockets")
		}
		c.expectShortage(b, `vhost "/" holds 7 of 8`)
		release, err := b.ClaimSocket("b", "guest")
		c.check(err)
		release()
		c.check(conn.Close(t.Context()))
		c.pass(time.Second)
		c.connectTo(oldLeader)
	}, func(config *server.Config) { config.Broker.MaxSockets = 8 })
}
