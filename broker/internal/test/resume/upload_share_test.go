package resume

import (
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/amqp/amqptest"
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
		if left := c.leader().Broker().Stats().Connections; left != 3 {
			t.Errorf("%d connections are left; only one more should have gone first", left)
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
