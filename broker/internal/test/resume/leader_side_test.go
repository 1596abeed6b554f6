package resume

import (
	"testing"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

func TestOperatorClosesConnectionWithoutReason(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		ch := c.connect()
		rows, err := c.leader().Broker().Connections()
		c.check(err)
		c.check(c.leader().Broker().CloseSession(rows[0].Name, ""))
		ch.Conn.ExpectClose(amqp091.ConnectionForced, 0, "")
		c.awaitSessions(0)
	})
}

// The leader answers a refusal at once, so the holder hears of it before the outcome of an earlier
// publish, which the old leader never commits.
func TestPublishBeforeRefusalIsResent(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		c.holder = oldLeader
		c.addAlice()
		c.administer(func(s *broker.Session) error {
			_, err := s.PutTopicPermission(t.Context(),
				fsm.TopicPermissionInfo{Vhost: "/", User: "alice", Exchange: "amq.topic", Write: "^allowed$", Read: ".*"})
			return err
		})
		ch := c.connectAlice()
		ch.Bind(ch.Queue("q"), "amq.topic", "#", nil)
		ch.Put("amq.topic", "allowed", "1")
		ch.ExpectDepth("q", 1)
		c.isolate(oldLeader)
		ch.Put("amq.topic", "allowed", "2")
		ch.Put("amq.topic", "forbidden", "3")
		c.deposeAndHeal()
		ch.ExpectClose(amqp091.AccessRefused, amqp091.BasicPublishID, "")
		ch.Reopen()
		expectContents(ch, "q", "1", "2")
	})
}

func TestUncommittedAcknowledgementDoesNotTimeOut(t *testing.T) {
	onEachFailover(t, func(t *testing.T, c *testCluster) {
		ch := c.connect()
		ch.Fill(ch.Queue("q"), "committed", "rolled back")
		ch.Call(&amqp091.TxSelect{})
		ch.ConsumeWith(&amqp091.BasicConsume{Queue: "q",
			Arguments: amqptest.Table(t, amqp091.Map{"x-consumer-timeout": int32(1500)})})
		ch.ExpectBodies("committed", "rolled back")
		ch.Ack(2, true)
		expectUncommitted := func() {
			t.Helper()
			ch.Nothing(3 * time.Second)
			rows, err := c.leader().Broker().Channels()
			c.check(err)
			if rows[0].Held != 2 || rows[0].Unacked != 0 {
				t.Fatalf("%d deliveries are uncommitted and %d unacknowledged, want 2 and 0", rows[0].Held, rows[0].Unacked)
			}
		}
		expectUncommitted()
		c.failOver()
		expectUncommitted()
		ch.Call(&amqp091.TxRollback{})
		ch.Ack(1, false)
		ch.Call(&amqp091.TxCommit{})
		expectTimeout(t, ch) // the other delivery is overdue
		expectContents(c.connectTo(newLeader), "q", "rolled back")
	})
}

// Each message from the holder takes so long that its link is not up within half a second.
func TestTransferWaitsForASlowHolder(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		ch := c.connectTo(third)
		queueOf(ch, "q", 2, nil)
		subscribe(ch, "q", 1, "1")
		c.Net.Late(c.host(third), 400*time.Millisecond)
		c.transferTo(newLeader)
		c.awaitServing()
		ch.Ack(1, false)
		ch.ExpectBodies("2")
	})
}

// The holder still has the exchange in its cache when the client forwards a message to it.
func TestNothingFollowsAPublishToADeletedExchange(t *testing.T) {
	onCluster(t, func(t *testing.T, c *testCluster) {
		ch, other := c.connect(), c.connectTo(oldLeader)
		ch.Put(ch.Exchange("x", "fanout"), "", "cached")
		ch.Fill(ch.Queue("source"), "message")
		d := ch.MustGet("source")
		c.cut(oldLeader, c.holder)
		other.Call(&amqp091.ExchangeDelete{Exchange: "x"})
		ch.Put("x", "", "forwarded")
		ch.Ack(d.Tag, false)
		ch.Put("", "source", "later")
		c.pass(inFlight)
		c.Net.Heal()
		ch.ExpectClose(amqp091.NotFound, amqp091.BasicPublishID, "no exchange 'x' in vhost '/'")
		ch.Reopen()
		expectContents(ch, "source", "message")
	})
}
