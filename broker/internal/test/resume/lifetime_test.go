package resume

import (
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// dialHolder connects to the failover's holder without starting the handshake.
func (c *testCluster) dialHolder() *amqptest.Conn {
	c.t.Helper()
	socket, err := c.DialAMQP(c.t.Context(), "client", c.nodes[c.holder])
	c.check(err)
	return amqptest.On(c.t, socket)
}

// awaitSessions waits until the leader has n connections and n records, and checks that they stay.
func (c *testCluster) awaitSessions(n int) {
	c.t.Helper()
	exact := func() bool {
		rows, err := c.leader().Broker().Connections()
		return err == nil && len(rows) == n && len(c.leader().Machine().SessionRecords()) == n
	}
	began := time.Now()
	c.await("the expected connections and records", exact)
	if waited := time.Since(began); waited > 2*time.Second {
		c.t.Errorf("it took %v until there were %d sessions", waited, n)
	}
	c.pass(time.Second)
	if !exact() {
		c.t.Errorf("the number of sessions changed from %d", n)
	}
}

// The holder never hears of the close from the old leader, and reports the session to the new one.
func TestSessionClosedByOperatorDoesNotResume(t *testing.T) {
	t.Parallel()
	for _, i := range []interruption{interruptions[0], interruptions[2]} {
		t.Run(i.name, func(t *testing.T) {
			onCluster(t, func(t *testing.T, c *testCluster) {
				ch := c.connect()
				ch.Declare(&amqp091.QueueDeclare{Queue: "mine", Exclusive: true})
				ch.Fill(ch.Queue("q"), "m")
				ch.MustGet("q")
				rows, err := c.leader().Broker().Connections()
				c.check(err)
				other := c.connectTo(newLeader)
				c.interrupt(i, func() {
					c.check(c.leader().Broker().CloseSession(rows[0].Name, "closed for a test"))
				}, func() {
					other.MustGet("q")
					ch.Ack(1, false)
					ch.Put("", "q", "after the close")
				})
				ch.Conn.ExpectClose(amqp091.ConnectionForced, 0, "")
				other.Nack(1, false, true)
				expectContents(other, "q", "m")
				other.ExpectGone("mine")
				c.awaitSessions(1)
			})
		})
	}
}

func TestInterruptedOpenLeaksNothing(t *testing.T) {
	onEachInterruption(t, func(t *testing.T, c *testCluster, i interruption) {
		patient, impatient, late := c.dialHolder(), c.dialHolder(), c.dialHolder()
		patient.Login(amqptest.Options{})
		impatient.Login(amqptest.Options{})
		late.Start()
		c.interrupt(i, func() {
			patient.Send(0, &amqp091.ConnectionOpen{VirtualHost: "/"})
			impatient.Send(0, &amqp091.ConnectionOpen{VirtualHost: "/"})
			late.SendStartOk(amqptest.Options{})
		}, impatient.Cut)
		patient.Expect(0, amqp091.ConnectionOpenOkID)
		late.Expect(0, amqp091.ConnectionTuneID)
		patient.Channel(1).Declare(&amqp091.QueueDeclare{Queue: "mine", Exclusive: true})
		c.awaitSessions(1)
		patient.Close()
		c.awaitSessions(0)
	})
}

// close-ok promises that the acknowledgement is applied and the exclusive queue is deleted.
func TestInterruptedCloseIsCompleted(t *testing.T) {
	onEachInterruption(t, func(t *testing.T, c *testCluster, i interruption) {
		ch := c.connect()
		ch.Declare(&amqp091.QueueDeclare{Queue: "mine", Exclusive: true})
		ch.Fill(ch.Queue("q"), "1", "2")
		ch.MustGet("q")
		ch.MustGet("q")
		c.interrupt(i, func() {
			ch.Ack(1, false)
			ch.Put("", "q", "3")
			ch.Conn.Send(0, &amqp091.ConnectionClose{ReplyCode: 200})
		})
		ch.Conn.Expect(0, amqp091.ConnectionCloseOkID)
		other := c.connect()
		if other.Exists("mine") {
			t.Error("the exclusive queue outlived close-ok")
		}
		expectContents(other, "q", "2", "3")
		c.awaitSessions(1)
	})
}

func TestColdStartEndsAllSessions(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		c.connect().Declare(&amqp091.QueueDeclare{Queue: "mine", Exclusive: true, Durable: true})
		for _, node := range c.nodes {
			c.Crash(node, 0)
		}
		c.awaitHealthy()
		c.awaitSessions(0)
		if c.connect().Exists("mine") {
			t.Error("the exclusive queue survived a cold start")
		}
	})
}
