package resume

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

const watermark = 64 << 20

// usage is the memory and disk space that one node reports as used. The others report none.
type usage struct {
	node         atomic.Value // its ID
	memory, disk atomic.Uint64
}

func (u *usage) configure(config *server.Config) {
	of := func(used *atomic.Uint64) uint64 {
		if u.node.Load() != config.Cluster.NodeID {
			return 0
		}
		return used.Load()
	}
	config.Broker.Watermarks = broker.Watermarks{
		MemoryUsed: func() uint64 { return of(&u.memory) }, MaxMemory: watermark,
		DiskFree: func() (uint64, error) { return 100*watermark - of(&u.disk), nil }, MinDiskFree: watermark,
	}
}

// publishes returns the frames of count messages for a queue.
func publishes(ch *amqptest.Channel, queue string, count, size int) (frames []byte) {
	body := make([]byte, size)
	for range count {
		frames = ch.Message(frames, &amqp091.BasicPublish{RoutingKey: []byte(queue)}, nil, body)
	}
	return frames
}

// During an alarm on any node, a follower's publishers wait, also across a leader change, and its
// consumers drain their queues.
func TestAlarmBlocksOnlyPublishes(t *testing.T) {
	skipIfShort(t)
	for name, tc := range map[string]struct {
		on     role
		reason string
	}{
		"memory of the holder":     {third, "low on memory"},
		"disk of another follower": {newLeader, "low on disk"},
	} {
		t.Run(name, func(t *testing.T) {
			var u usage
			onCluster(t, func(t *testing.T, c *testCluster) {
				publisher, flooder, other := c.connect(), c.connect(), c.connect()
				consumer := publisher.Conn.Channel(2)
				fillWith(other, "work", 20, 1)
				publisher.Queue("q")
				publisher.Confirm()
				u.node.Store(c.host(tc.on))
				if strings.HasSuffix(tc.reason, "disk") {
					u.disk.Store(100 * watermark)
				} else {
					u.memory.Store(2 * watermark)
				}
				c.await("the alarm", c.leader().Broker().Blocked)
				c.pass(10 * time.Millisecond)

				publisher.Raw(publishes(publisher, "q", 5, 100))
				if m := publisher.Conn.Expect(0, amqp091.ConnectionBlockedID).Method.(*amqp091.ConnectionBlocked); m.Reason != tc.reason {
					t.Errorf("blocked for %q, want %q", m.Reason, tc.reason)
				}
				if flooder.TryRaw(publishes(flooder, "q", 24, 1<<20), time.Second) {
					t.Error("the holder read 24 MiB of publishes during an alarm")
				}
				consumer.Qos(1, false)
				consumer.Consume("work", "")
				for i := range 20 {
					if i == 10 {
						c.failOver()
					}
					consumer.Ack(consumer.Deliver().Tag, false)
				}
				c.pass(2 * time.Second)
				if n := other.Look("q").MessageCount; n != 0 {
					t.Errorf("%d messages were stored during the alarm", n)
				}
				if e := publisher.Conn.NextWithin(0, time.Millisecond); e != nil {
					t.Errorf("got %s during the alarm", amqptest.Describe(e.Method))
				}
				flooder.Cut()
				u.memory.Store(0)
				u.disk.Store(0)
				publisher.Conn.Expect(0, amqp091.ConnectionUnblockedID)
				publisher.Settled(1, 5)
			}, roomy, u.configure)
		})
	}
}

func TestAlarmEndsWithItsNode(t *testing.T) {
	var u usage
	onCluster(t, func(t *testing.T, c *testCluster) {
		publisher := c.connect()
		publisher.Confirm()
		u.node.Store(c.host(oldLeader))
		u.memory.Store(2 * watermark)
		c.pass(200 * time.Millisecond)
		publisher.Put("", "q", "waits")
		publisher.Conn.Expect(0, amqp091.ConnectionBlockedID)
		c.crashLeader()
		began := time.Now()
		publisher.Conn.Expect(0, amqp091.ConnectionUnblockedID)
		publisher.Settled(1, 1)
		if time.Since(began) > 2*time.Second {
			t.Errorf("the publish waited another %v", time.Since(began))
		}
	}, u.configure)
}

func TestRateLimitHoldsAcrossFailover(t *testing.T) {
	const rate, messages = 100, 400
	onCluster(t, func(t *testing.T, c *testCluster) {
		publisher, other := c.connect(), c.connect()
		fillWith(other, "work", 1, 1)
		publisher.Queue("q")
		publisher.Confirm()
		s := c.operate()
		c.check(s.PutLimit(t.Context(), fsm.PutLimit{Vhost: s.Vhost.Number, Name: "max-publish-rate", Value: rate}))
		s.Close()
		c.pass(10 * time.Millisecond)

		began := time.Now()
		expectRate := func(least float64) {
			t.Helper()
			stored, allowed := float64(other.Look("q").MessageCount), rate*time.Since(began).Seconds()
			if stored > allowed+rate/2 || stored < least*allowed {
				t.Fatalf("%v messages were stored in %v at a limit of %d per second", stored, time.Since(began), rate)
			}
		}
		publisher.Raw(publishes(publisher, "q", messages, 1))
		publisher.Conn.Channel(2).MustGet("work")
		c.pass(time.Second)
		expectRate(0.3)
		c.failOver()
		c.pass(500 * time.Millisecond)
		expectRate(0.3)
		publisher.Settled(1, messages)
		expectRate(0.5)
	})
}

// Near a watermark, a follower's publisher to a growing queue slows down, and others do not.
func TestThrottlingSlowsOnlyGrowingQueues(t *testing.T) {
	skipIfShort(t)
	const headroom, size, seconds = 256 << 10, 4 << 10, 6
	var u usage
	onCluster(t, func(t *testing.T, c *testCluster) {
		publisher, other := c.connect(), c.connect()
		publisher.Queue("q")
		publisher.Confirm()
		u.node.Store(c.host(oldLeader))
		u.memory.Store(watermark - headroom)
		sent := uint64(0)
		publishFor := func(d time.Duration) (bytes uint64) {
			before := sent
			for began := time.Now(); time.Since(began) < d; sent += 8 {
				publisher.Raw(publishes(publisher, "q", 8, size))
				publisher.Settled(sent+1, sent+8)
				c.pass(20 * time.Millisecond)
			}
			return (sent - before) * size
		}
		publishFor(2500 * time.Millisecond) // until the queue counts as growing
		// The headroom may be used in 2 s.
		if got, want := publishFor(seconds*time.Second), uint64(seconds*headroom/2); got > 2*want || got < want/4 {
			t.Errorf("published %d KiB, want about %d", got>>10, want>>10)
		}
		publisher.Raw(publishes(publisher, "q", 32, size))
		c.expectPromptService(other)
	}, roomy, u.configure)
}

// The reject is queued before the alarm, behind a publish that the alarm then blocks. The ack must
// neither cover the rejected delivery nor wait for the alarm to clear.
func TestMultipleAckDuringAlarmRunsQueuedReject(t *testing.T) {
	var used atomic.Uint64
	onCluster(t, func(t *testing.T, c *testCluster) {
		ch, other := c.connectTo(third), c.connectTo(oldLeader)
		queueOf(ch, "q", 2, nil)
		ch.MustGet("q")
		ch.MustGet("q")
		c.cut(third, oldLeader) // the declaration waits, and the alarm still reaches the node
		ch.Send(&amqp091.QueueDeclare{Queue: "slow", Durable: true, NoWait: true})
		ch.Put("", "slow", "blocked")
		ch.Nack(1, false, true)
		c.pass(inFlight)
		used.Store(2000)
		ch.Conn.Expect(0, amqp091.ConnectionBlockedID)
		c.Net.Heal()
		ch.Ack(2, true)
		c.expectStored("q", 1)
		expectContents(other, "q", "1")
	}, func(config *server.Config) {
		config.Broker.Watermarks = broker.Watermarks{MemoryUsed: used.Load, MaxMemory: 1000}
	})
}
