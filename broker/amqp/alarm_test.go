package amqp_test

import (
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// alarmNode is a node whose reported memory usage the test controls.
type alarmNode struct {
	*node
	used  atomic.Uint64
	probe *amqptest.Conn // a connection that the current alarm has blocked; only with -via
}

func startAlarmNode(t *testing.T) *alarmNode {
	a := &alarmNode{}
	var config server.Config
	config.Broker.Watermarks = broker.Watermarks{MemoryUsed: a.used.Load, MaxMemory: 1000}
	a.node = start(t, config)
	return a
}

// setAlarm raises or clears the memory alarm and waits for the broker to notice.
func (a *alarmNode) setAlarm(t *testing.T, on bool) {
	t.Helper()
	a.used.Store(0)
	if on {
		a.used.Store(2000)
	}
	timeout := time.After(amqptest.Patience)
	for b := a.Broker(); ; {
		_, changed := b.Flow()
		if b.Blocked() == on {
			a.awaitHolder(t, on)
			return
		}
		select {
		case <-changed:
		case <-timeout:
			t.Fatal("timed out waiting for the alarm to change")
		}
	}
}

// awaitHolder waits until the holder, if the tests use one, has learned of a change of the alarm.
func (a *alarmNode) awaitHolder(t *testing.T, on bool) {
	t.Helper()
	switch {
	case *via != "direct" && on && a.probe == nil:
		var ch *amqptest.Channel
		a.probe, ch = a.dial(t, nil)
		for a.probe.NextWithin(0, 10*time.Millisecond) == nil {
			ch.Put("", "nowhere", "probe")
		}
	case !on && a.probe != nil:
		a.probe.Expect(0, amqp091.ConnectionUnblockedID)
		a.probe.Close()
		a.probe = nil
	}
}

func expectBlocked(c *amqptest.Conn) {
	c.T.Helper()
	if m := c.Expect(0, amqp091.ConnectionBlockedID).Method.(*amqp091.ConnectionBlocked); m.Reason != "low on memory" {
		c.T.Fatalf("got blocked reason %q, want low on memory", m.Reason)
	}
}

// dial connects to the node and opens channel 1. If capabilities is nil, the client announces every
// capability.
func (a *alarmNode) dial(t *testing.T, capabilities amqp091.Map) (*amqptest.Conn, *amqptest.Channel) {
	t.Helper()
	c := a.open(t, amqptest.Options{Capabilities: capabilities})
	return c, c.Channel(1)
}

// expectNoNotification checks that the client received no unsolicited method, such as
// connection.blocked.
func expectNoNotification(c *amqptest.Conn, ch *amqptest.Channel) {
	c.T.Helper()
	ch.Quiet()
	if e := c.Waiting(0); e != nil {
		c.T.Errorf("got unexpected %s", amqptest.Describe(e.Method))
	}
}

func TestAlarmDoesNotAffectNonPublishers(t *testing.T) {
	withNode(t, func(t *testing.T) {
		node := startAlarmNode(t)
		c, ch := node.dial(t, nil)
		node.setAlarm(t, true)
		q := ch.Queue("q")
		ch.Get(q, false)
		late, lateIn := node.dial(t, nil) // a client that connects during the alarm is served too
		lateIn.Look(q)
		expectNoNotification(late, lateIn)
		node.setAlarm(t, false)
		expectNoNotification(c, ch)
	})
}

func TestBlockedIsSentOnFirstPublishOfAlarm(t *testing.T) {
	withNode(t, func(t *testing.T) {
		node := startAlarmNode(t)
		c, ch := node.dial(t, nil)
		q := ch.Queue("q")
		ch.Confirm()
		for i := range uint64(2) { // the second round checks that a later alarm is reported too
			node.setAlarm(t, true)
			ch.Put("", q, "1")
			expectBlocked(c)
			ch.Put("", q, "2")
			_, watcher := node.dial(t, nil)
			if n := watcher.Look(q).MessageCount; uint64(n) != 2*i {
				t.Fatalf("the queue grew to %d messages during the alarm", n)
			}
			node.setAlarm(t, false)
			c.Expect(0, amqp091.ConnectionUnblockedID) // also checks that connection.blocked was not sent a second time
			ch.Settled(2*i+1, 2*i+2)
		}
	})
}

func TestBlockedPublishesResumeInOrder(t *testing.T) {
	withNode(t, func(t *testing.T) {
		node := startAlarmNode(t)
		c, ch := node.dial(t, nil)
		q := ch.Queue("q")
		ch.Confirm()
		node.setAlarm(t, true)
		ch.Put("", q, "1")
		ch.Put("", q, strings.Repeat("2", 3<<20))
		ch.Put("", q, "3")
		expectBlocked(c)
		ch.Nothing(50 * time.Millisecond)
		node.setAlarm(t, false)
		c.Expect(0, amqp091.ConnectionUnblockedID)
		ch.Settled(1, 3)
		if got := ch.Drain(q); len(got) != 3 || got[0] != "1" || got[2] != "3" {
			t.Fatalf("got %d messages, want 3 in order", len(got))
		}
	})
}

func TestBlockedIsNotSentWithoutCapability(t *testing.T) {
	withNode(t, func(t *testing.T) {
		node := startAlarmNode(t)
		c, ch := node.dial(t, amqptest.Nothing)
		q := ch.Queue("q")
		ch.Confirm()
		node.setAlarm(t, true)
		ch.Put("", q, "1")
		ch.Nothing(50 * time.Millisecond)
		node.setAlarm(t, false)
		ch.Settled(1, 1)
		expectNoNotification(c, ch)
	})
}

func TestConsumersContinueDuringAlarm(t *testing.T) {
	withNode(t, func(t *testing.T) {
		node := startAlarmNode(t)
		c, ch := node.dial(t, nil)
		q := ch.Queue("q")
		publisher, _ := node.dial(t, nil)
		publisher.Fill(q, "a", "b", "c")
		ch.Qos(1, false)
		node.setAlarm(t, true)
		ch.Consume(q, "t")
		for _, text := range []string{"a", "b", "c"} {
			ch.Ack(ch.ExpectBodies(text)[0].Tag, false)
		}
		node.setAlarm(t, false)
		expectNoNotification(c, ch)
	})
}

func TestBlockedClientCanSettleAndClose(t *testing.T) {
	withNode(t, func(t *testing.T) {
		node := startAlarmNode(t)
		c, ch := node.dial(t, nil)
		q, stored := ch.Queue("q"), ch.Queue("stored")
		c.Fill(stored, "a", "b", "c")
		ch.Qos(1, false)
		ch.Consume(stored, "t")
		node.setAlarm(t, true)
		held := ch.ExpectBodies("a")[0]
		ch.Put("", q, "lost")
		expectBlocked(c)
		ch.Ack(held.Tag, false)
		held = ch.ExpectBodies("b")[0]
		ch.Nack(held.Tag, false, true)
		held = ch.ExpectBodies("b")[0]
		ch.Send(&amqp091.BasicReject{DeliveryTag: held.Tag})
		ch.ExpectBodies("c")
		c.Send(0, &amqp091.ConnectionClose{ReplyCode: 200})
		c.ExpectClose(amqp091.ResourceError, 0, "")
		_, watcher := node.dial(t, nil)
		watcher.ExpectDepth(stored, 1)
		node.setAlarm(t, false)
		watcher.ExpectDepth(q, 0)
	})
}

func TestCloseReportsPublishesThatItDrops(t *testing.T) {
	closeChannel := func(ch *amqptest.Channel) { ch.Send(&amqp091.ChannelClose{ReplyCode: 200}) }
	closeConnection := func(ch *amqptest.Channel) { ch.Conn.Send(0, &amqp091.ConnectionClose{ReplyCode: 200}) }
	for name, end := range map[string]func(*amqptest.Channel){
		"channel":    closeChannel,
		"connection": closeConnection,
		"both":       func(ch *amqptest.Channel) { closeChannel(ch); closeConnection(ch) },
	} {
		t.Run(name, func(t *testing.T) {
			withNode(t, func(t *testing.T) {
				node := startAlarmNode(t)
				c, ch := node.dial(t, nil)
				q := ch.Queue("q")
				node.setAlarm(t, true)
				for range 3 {
					ch.Put("", q, "lost")
				}
				ch.PutMandatory("", q, "lost")
				ch.Put("", q, strings.Repeat("x", 1100_000))
				expectBlocked(c)
				end(ch)
				c.ReceiveClose(amqp091.ResourceError, 0,
					"5 messages without confirms were dropped, because publishing was blocked at the close")
				if e := c.Waiting(1); e != nil {
					t.Errorf("got %s on the channel", amqptest.Describe(e.Method))
				}
				node.setAlarm(t, false)
				_, watcher := node.dial(t, nil)
				watcher.ExpectDepth(q, 0)
			})
		})
	}
}

// Requests queued behind a blocked publish still run when their channel or connection closes.
func TestCloseRunsRequestsBehindBlockedPublish(t *testing.T) {
	withNode(t, func(t *testing.T) {
		node := startAlarmNode(t)
		c, ch := node.dial(t, nil)
		other := c.Channel(2)
		_, watcher := node.dial(t, nil)
		q := ch.Queue("q")
		node.setAlarm(t, true)
		for i, end := range []func(){
			ch.Leave,
			func() {
				ch.Send(&amqp091.TxCommit{})
				ch.ReceiveClose(amqp091.PreconditionFailed, amqp091.TxCommitID, "channel is not transactional")
				ch.Send(&amqp091.ChannelCloseOk{})
			},
			c.Close,
		} {
			if i > 0 {
				ch.Reopen()
			}
			deleted := other.Queue("deleted")
			ch.Consume(q, "t")
			ch.Confirm()
			ch.Put("", q, "lost")
			if i == 0 {
				expectBlocked(c)
			}
			ch.Send(&amqp091.BasicCancel{ConsumerTag: "t", NoWait: true}, &amqp091.QueueDelete{Queue: deleted, NoWait: true})
			end()
			if watcher.Exists(deleted) {
				t.Errorf("close variant %d: the queue was not deleted", i)
			}
		}
		node.setAlarm(t, false)
		watcher.ExpectDepth(q, 0)
	})
}

func TestChannelCloseDropsBlockedCommit(t *testing.T) {
	withNode(t, func(t *testing.T) {
		node := startAlarmNode(t)
		c, ch := node.dial(t, nil)
		q := ch.Queue("q")
		ch.Call(&amqp091.TxSelect{})
		node.setAlarm(t, true)
		ch.Put("", q, "lost")
		expectBlocked(c)
		ch.Send(&amqp091.TxCommit{})
		ch.Leave()
		ch.Reopen()
		node.setAlarm(t, false)
		ch.ExpectDepth(q, 0)
	})
}

func TestChannelExceptionDoesNotWaitForAlarm(t *testing.T) {
	withNode(t, func(t *testing.T) {
		node := startAlarmNode(t)
		c, ch := node.dial(t, amqptest.Nothing) // without cancel notifications, the ack timeout closes the channel
		q := ch.Queue("q")
		c.Fill(q, "a")
		ch.ConsumeWith(&amqp091.BasicConsume{Queue: q, Arguments: table(t, amqp091.Map{"x-consumer-timeout": int32(1000)})})
		ch.ExpectBodies("a")
		node.setAlarm(t, true)
		ch.Put("", q, "lost")
		ch.ReceiveClose(amqp091.PreconditionFailed, 0, "")
	})
}

// isThrottled reports whether a queue fails to reach n messages within two seconds.
func isThrottled(t *testing.T, node *alarmNode, queue string, n uint64) bool {
	_, watcher := node.dial(t, nil)
	for until := time.Now().Add(2 * time.Second); uint64(watcher.Look(queue).MessageCount) < n; {
		if time.Now().After(until) {
			return true
		}
		runtime.Gosched()
	}
	return false
}

// A throttled client may send nothing more until its publishes are confirmed. It must still receive
// connection.blocked when an alarm starts.
func TestBlockedIsSentToThrottledClient(t *testing.T) {
	withNode(t, func(t *testing.T) {
		node := startAlarmNode(t)
		c, ch := node.dial(t, nil)
		q := ch.Queue("q")
		ch.Confirm()
		node.used.Store(999) // memory use just below the limit makes the broker throttle publishers heavily
		for n := uint64(1); ; n++ {
			if n > 4096 {
				t.Skip("publishes were never throttled on this machine")
			}
			ch.Put("", q, strings.Repeat("x", 64<<10))
			if n%16 != 0 || !isThrottled(t, node, q, n) {
				continue
			}
			node.setAlarm(t, true)
			if isThrottled(t, node, q, n) {
				break
			}
			node.setAlarm(t, false) // the last publish got through just before the alarm
			node.used.Store(999)
		}
		expectBlocked(c)
		node.setAlarm(t, false)
		c.Expect(0, amqp091.ConnectionUnblockedID)
	})
}
