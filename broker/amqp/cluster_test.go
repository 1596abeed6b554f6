package amqp_test

import (
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// persistent holds the properties of a message that survives a full cluster restart.
var persistent = amqp091.Properties{DeliveryMode: amqp091.Persistent}

func TestLeaderAlarmBlocksFollowerClients(t *testing.T) {
	var memory atomic.Uint64
	limit := func(config *server.Config) {
		config.Broker.Watermarks = broker.Watermarks{MemoryUsed: memory.Load, MaxMemory: 1000}
	}
	withCluster(t, limit, func(t *testing.T, c *testCluster) {
		conn, ch := c.dial(c.Followers()[0])
		q := ch.Queue("q")
		ch.Confirm()
		memory.Store(2000)
		for !c.Leader().Broker().Blocked() {
			advance(nodetest.Latency)
		}
		advance(10 * nodetest.Latency) // publishes pass until the follower has heard of the alarm
		ch.Put("", q, "m")
		expectBlocked(conn)
		ch.Nothing(100 * time.Millisecond)
		memory.Store(0)
		conn.Expect(0, amqp091.ConnectionUnblockedID)
		ch.Settled(1, 1)
	})
}

// withChannelPerNode starts three nodes and runs a test with one channel through each node.
func withChannelPerNode(t *testing.T, test func(t *testing.T, channels []*amqptest.Channel)) {
	t.Helper()
	withBothClusters(t, func(t *testing.T, c *testCluster) {
		var channels []*amqptest.Channel
		for _, m := range c.Nodes {
			_, ch := c.dial(m)
			channels = append(channels, ch)
		}
		test(t, channels)
	})
}

func TestDirectRepliesCrossNodes(t *testing.T) {
	withChannelPerNode(t, func(t *testing.T, channels []*amqptest.Channel) {
		q := channels[0].Queue("q")
		for i, ch := range channels {
			consumeReplies(ch)
			responder := channels[(i+1)%3]
			responder.PutWith("", replyTo(request(ch, responder, q)), "reply", amqp091.Properties{})
			ch.ExpectBodies("reply")
		}
	})
}

func TestAllNodesGiveSameReplies(t *testing.T) {
	withChannelPerNode(t, func(t *testing.T, channels []*amqptest.Channel) {
		q := channels[0].Queue("q")
		for i, ch := range channels {
			ch.Refused(&amqp091.QueueDeclare{Queue: "none", Passive: true}, amqp091.NotFound, "no queue 'none' in vhost '/'")
			ch.Refused(&amqp091.QueueDeclare{Queue: q}, amqp091.PreconditionFailed, "inequivalent arg 'durable' for queue 'q' in vhost '/': received 'false' but current is 'true'")
			ch.Refused(&amqp091.BasicAck{DeliveryTag: 5}, amqp091.PreconditionFailed, "unknown delivery tag 5")
			e := fmt.Sprint("exclusive", i)
			ch.Declare(&amqp091.QueueDeclare{Queue: e, Exclusive: true})
			channels[(i+1)%3].Refused(&amqp091.QueueDeclare{Queue: e, Passive: true}, amqp091.ResourceLocked, lockedText(e))
			ch.Confirm()
			ch.PutMandatory("", "none", "m")
			ch.Expect(amqp091.BasicReturnID)
			ch.Settled(1, 1)
			ch.PutMandatory("", q, "m")
			ch.Settled(2, 2)
			ch.Ack(ch.MustGet(q).Tag, false)
			if ok := ch.Look(q); ok.MessageCount != 0 || ok.ConsumerCount != 0 {
				t.Errorf("%+v", ok)
			}
		}
	})
}

func TestChangesAreVisibleThroughAllNodes(t *testing.T) {
	withChannelPerNode(t, func(t *testing.T, channels []*amqptest.Channel) {
		one, two, three := channels[0], channels[1], channels[2]
		q := one.Queue("q")
		two.Look(q)
		three.Exchange("x", "topic")
		two.Bind(q, "x", "a.*", nil)
		three.PutMandatory("x", "a.b", "m")
		three.Quiet()
		one.ExpectDepth(q, 1)
		two.Call(&amqp091.QueuePurge{Queue: q})
		if n := one.Look(q).MessageCount; n != 0 {
			t.Errorf("got %d messages after a purge through another node, want 0", n)
		}
		three.Call(&amqp091.QueueDelete{Queue: q})
		if one.Exists(q) || two.Exists(q) {
			t.Error("the deleted queue still exists")
		}
	})
}

// Killing a follower deletes the exclusive queues of its clients and requeues their deliveries.
// Clients of other nodes are unaffected.
func TestFollowerCrashReleasesItsClients(t *testing.T) {
	withBothClusters(t, func(t *testing.T, c *testCluster) {
		followers := c.Followers()
		lost, inside := c.dial(followers[0])
		_, safe := c.dial(followers[1])
		inside.Declare(&amqp091.QueueDeclare{Queue: "lost", Exclusive: true})
		safe.Declare(&amqp091.QueueDeclare{Queue: "kept", Exclusive: true})
		q := safe.Queue("q")
		lost.Fill(q, "m")
		inside.MustGet(q)
		followers[0].Kill()
		safe.ExpectGone("lost")
		safe.Look("kept")
		safe.ExpectDepth(q, 1)
		if d := safe.MustGet(q); !d.Redelivered {
			t.Error("the message is not marked as redelivered")
		}
	})
}

// publishUntilClosed publishes numbered messages asynchronously until the connection closes. It
// returns how many were sent, and how many were confirmed without a gap, counting from the first.
func publishUntilClosed(ch *amqptest.Channel, queue string, disturb func(sent int)) (sent, confirmed int) {
	ch.T.Helper()
	ch.Confirm()
	settled := map[uint64]bool{}
	for n := 1; ; n++ {
		if n < 2000 {
			b := ch.Message(nil, toQueue(queue), amqptest.Properties(ch.T, persistent), fmt.Append(nil, n))
			if ch.TryRaw(b, amqptest.Patience) {
				sent = n
			}
		}
		disturb(n)
		event, code := ch.Poll(time.Millisecond)
		if ack, ok := eventMethod(event).(*amqp091.BasicAck); ok {
			from := ack.DeliveryTag
			if ack.Multiple {
				from = 1
			}
			for i := from; i <= ack.DeliveryTag; i++ {
				settled[i] = true
			}
		}
		if code != amqptest.Open {
			for settled[uint64(confirmed+1)] {
				confirmed++
			}
			if confirmed != len(settled) {
				ch.T.Logf("%d publishes were confirmed, with gaps", len(settled))
			}
			if code != amqptest.Closed && code != amqptest.Conn320 {
				ch.T.Errorf("got unexpected close code %d", code)
			}
			return sent, confirmed
		}
	}
}

func eventMethod(e *amqptest.Event) amqp091.Method {
	if e == nil {
		return nil
	}
	return e.Method
}

func TestConfirmedMessagesSurviveFollowerCrash(t *testing.T) {
	withCluster(t, nil, func(t *testing.T, c *testCluster) {
		leader := c.Leader()
		_, ch := c.dial(leader)
		q := ch.Declare(amqptest.Quorum("q")).Queue
		ch.Confirm()
		for n := range 300 {
			if n == 100 {
				c.Followers()[0].Kill()
			}
			ch.PutWith("", q, fmt.Sprint(n), amqp091.Properties{})
		}
		ch.Settled(1, 300)
		leader.Stop() // restore a majority by restarting the killed follower
		for _, m := range c.Nodes {
			if !m.Running() && m != leader {
				m.Restart()
			}
		}
		_, again := c.dial(c.Leader())
		for n := range 300 {
			if d := again.MustGet(q); d.Text() != fmt.Sprint(n) {
				t.Fatalf("message %d is %s", n, d.Text())
			}
		}
	})
}

func TestConfirmedMessagesSurviveLeaderCrash(t *testing.T) {
	withCluster(t, relayed, func(t *testing.T, c *testCluster) {
		leader, through := c.Leader(), c.Followers()[0]
		_, ch := c.dial(through)
		q := ch.Declare(amqptest.Quorum("q")).Queue
		sent, confirmed := publishUntilClosed(ch, q, func(n int) {
			if n == 300 {
				leader.Kill()
			}
		})
		t.Logf("%d sent, %d confirmed", sent, confirmed)
		_, again := c.dial(through) // waits for the next leader
		got := again.Drain(q)
		if confirmed == 0 || len(got) < confirmed {
			t.Fatalf("%d messages were confirmed, but the queue has %d", confirmed, len(got))
		}
		for i, text := range got {
			if text != fmt.Sprint(i+1) {
				t.Fatalf("message %d is %s", i+1, text)
			}
		}
	})
}

// A leader change closes relayed connections with code 320. A consumer that reconnects gets its
// unacknowledged messages again.
func TestLeaderChangeClosesRelayedConnections(t *testing.T) {
	withCluster(t, relayed, func(t *testing.T, c *testCluster) {
		leader, through := c.Leader(), c.Followers()[0]
		conn, ch := c.dial(through)
		q := ch.Queue("q")
		conn.Fill(q, "1", "2")
		ch.Consume(q, "t")
		ch.ExpectBodies("1", "2")
		leader.Stop()
		if code := conn.ExpectEnd(); code != amqp091.ConnectionForced {
			t.Errorf("got close code %d, want 320", code)
		}
		_, again := c.dial(through)
		again.Consume(q, "t")
		for _, d := range again.ExpectBodies("1", "2") {
			if !d.Redelivered {
				t.Errorf("%q is not marked as redelivered", d.Text())
			}
		}
		again.Put("", q, "3")
		again.ExpectBodies("3")
	})
}

func TestAcksSurviveLeaderCrash(t *testing.T) {
	withBothClusters(t, func(t *testing.T, c *testCluster) {
		leader, through := c.Leader(), c.Followers()[0]
		conn, ch := c.dial(through)
		q := ch.Queue("q")
		conn.Fill(q, "1", "2", "3", "4")
		ch.Consume(q, "t")
		ch.Ack(ch.ExpectBodies("1", "2", "3", "4")[1].Tag, true)
		ch.Leave() // close-ok means that the acks are applied
		leader.Kill()
		_, again := c.dial(through)
		if got := again.Drain(q); !slices.Equal(got, []string{"3", "4"}) {
			t.Errorf("got %q, want [3 4]", got)
		}
	})
}

// readUntilClosed returns the methods received until the connection closes, as it does when an
// isolated leader steps down.
func readUntilClosed(c *amqptest.Conn) (all []amqp091.Method) {
	c.T.Helper()
	for {
		e, code := c.Poll(amqptest.Patience)
		switch {
		case code != amqptest.Open:
			return all
		case e == nil:
			c.T.Fatal("the isolated node did not close the connection")
		}
		all = append(all, e.Method)
	}
}

// isolateLeader creates a queue with the message "before", calls prepare with a channel to the
// leader, and then partitions the leader from the other nodes.
func isolateLeader(c *testCluster, prepare func(ch *amqptest.Channel, q string)) (leader *nodetest.Node, ch *amqptest.Channel, q string) {
	c.t.Helper()
	leader = c.Leader()
	var conn *amqptest.Conn
	conn, ch = c.dial(leader)
	q = ch.Declare(amqptest.Quorum("q")).Queue
	conn.Fill(q, "before")
	prepare(ch, q)
	c.Partition(leader)
	return leader, ch, q
}

func TestIsolatedLeaderDoesNotConfirm(t *testing.T) {
	withBothClusters(t, func(t *testing.T, c *testCluster) {
		leader, ch, q := isolateLeader(c, func(ch *amqptest.Channel, _ string) { ch.Confirm() })
		ch.PutWith("", q, "cut off", persistent)
		for _, m := range readUntilClosed(ch.Conn) {
			if m.ID() == amqp091.BasicAckID {
				t.Error("the isolated leader confirmed a publish")
			}
		}
		rest := c.Others(leader)
		c.LeaderOf(rest...)
		_, other := c.dial(rest[0])
		other.Confirm()
		other.PutWith("", q, "majority", persistent)
		other.Settled(1, 1)
		c.Net.Heal()
		c.Leader()
		_, after := c.dial(leader)
		got := after.Drain(q)
		if !slices.Equal(got, []string{"before", "majority"}) && !slices.Equal(got, []string{"before", "cut off", "majority"}) {
			t.Errorf("got %q after the partition healed", got)
		}
	})
}

func TestIsolatedLeaderDoesNotAnswerGet(t *testing.T) {
	withBothClusters(t, func(t *testing.T, c *testCluster) {
		_, ch, q := isolateLeader(c, func(*amqptest.Channel, string) {})
		ch.Send(&amqp091.BasicGet{Queue: q})
		for _, m := range readUntilClosed(ch.Conn) {
			if id := m.ID(); id == amqp091.BasicGetOkID || id == amqp091.BasicGetEmptyID {
				t.Errorf("the isolated leader replied with %s", amqptest.Describe(m))
			}
		}
	})
}

// The majority may have declared an exchange that an isolated leader does not know.
func TestIsolatedLeaderDoesNotReportAMissingExchange(t *testing.T) {
	withBothClusters(t, func(t *testing.T, c *testCluster) {
		_, ch, _ := isolateLeader(c, func(*amqptest.Channel, string) {})
		ch.Put("unknown", "", "m")
		for _, m := range readUntilClosed(ch.Conn) {
			if m.ID() == amqp091.ChannelCloseID {
				t.Errorf("the isolated leader replied with %s", amqptest.Describe(m))
			}
		}
	})
}

// An isolated leader must not deliver messages that the majority may have consumed. All nodes
// converge after the partition heals.
func TestIsolatedLeaderDoesNotDeliver(t *testing.T) {
	withBothClusters(t, func(t *testing.T, c *testCluster) {
		leader, ch, q := isolateLeader(c, func(ch *amqptest.Channel, q string) {
			ch.Qos(1, false)
			ch.Consume(q, "t")
			ch.ExpectBodies("before")
		})
		rest := c.Others(leader)
		c.LeaderOf(rest...)
		_, other := c.dial(rest[0])
		for _, text := range []string{"1", "2", "3"} {
			other.PutWith("", q, text, persistent)
		}
		other.ExpectDepth(q, 4)
		ch.Ack(1, false) // makes room under the prefetch limit, but the isolated leader cannot commit a delivery
		for _, m := range readUntilClosed(ch.Conn) {
			if m.ID() == amqp091.BasicDeliverID {
				t.Error("the isolated leader delivered a message")
			}
		}
		if got := other.Drain(q); !slices.Equal(got, []string{"before", "1", "2", "3"}) {
			t.Errorf("got %q from the majority, want [before 1 2 3]", got)
		}
		c.Net.Heal()
		c.Leader()
		_, after := c.dial(leader)
		after.ExpectDepth(q, 0)
		c.AwaitConvergence()
	})
}

// close-ok and recover-ok promise that earlier acks are applied (rule 10), so an isolated leader
// must not send them.
func TestIsolatedLeaderDoesNotAnswerAfterAck(t *testing.T) {
	for _, asked := range []struct {
		channel uint16
		method  amqp091.Method
		answer  amqp091.MethodID
	}{
		{0, &amqp091.ConnectionClose{ReplyCode: 200}, amqp091.ConnectionCloseOkID},
		{1, &amqp091.ChannelClose{ReplyCode: 200}, amqp091.ChannelCloseOkID},
		{1, &amqp091.BasicRecover{Requeue: true}, amqp091.BasicRecoverOkID},
	} {
		t.Run(asked.answer.String(), func(t *testing.T) {
			withBothClusters(t, func(t *testing.T, c *testCluster) {
				_, ch, _ := isolateLeader(c, func(ch *amqptest.Channel, q string) { ch.MustGet(q) })
				ch.Ack(1, false)
				ch.Conn.Send(asked.channel, asked.method)
				for _, m := range readUntilClosed(ch.Conn) {
					if m.ID() == asked.answer {
						t.Errorf("the isolated leader replied with %s", amqptest.Describe(m))
					}
				}
			})
		})
	}
}
