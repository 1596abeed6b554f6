package resume

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// The clients in this file read only when a test asks them to, so what leaves a queue beyond the
// network's 256 KiB is in a node's memory.

// roomy lets a node keep bodies in memory and write full entries, which makes large messages cheap.
func roomy(config *server.Config) { config.Memory.Bodies, config.Broker.EntryBytes = 0, 0 }

func outputBudget(bytes int) func(*server.Config) {
	return func(config *server.Config) { config.Broker.MaxInFlight = bytes }
}

// fillWith declares a queue that holds count messages of the given size.
func fillWith(ch *amqptest.Channel, queue string, count, size int) {
	ch.Queue(queue)
	body := strings.Repeat("x", size)
	for range count {
		ch.Put("", queue, body)
	}
	ch.ExpectDepth(queue, uint32(count))
}

// fanOut declares queues named from "0" on, and publishes one message of the given size to all.
func fanOut(ch *amqptest.Channel, queues, size int) {
	ch.Exchange("all", "fanout")
	for i := range queues {
		ch.Bind(ch.Queue(fmt.Sprint(i)), "all", "", nil)
	}
	ch.Put("all", "", strings.Repeat("x", size))
	ch.ExpectDepth("0", 1)
}

// skipIfShort skips a test whose megabytes take many seconds under the race detector.
func skipIfShort(t *testing.T) {
	if testing.Short() {
		t.Skip("moves too much data for -short")
	}
}

// expectPromptService checks that a message passes through a new queue in a few round trips.
func (c *testCluster) expectPromptService(ch *amqptest.Channel) {
	c.t.Helper()
	q := ch.Queue(fmt.Sprint("prompt", time.Now().UnixNano()))
	tag, began := ch.Consume(q, ""), time.Now()
	ch.Put("", q, "small")
	ch.Ack(ch.ExpectBodies("small")[0].Tag, false)
	if took := time.Since(began); took > 200*time.Millisecond {
		c.t.Errorf("a small message took %v", took)
	}
	ch.Call(&amqp091.BasicCancel{ConsumerTag: tag})
}

func TestStalledConsumerIsBoundedAcrossFailover(t *testing.T) {
	skipIfShort(t)
	for name, size := range map[string]struct{ messages, bytes, most int }{
		"small": {300, 16 << 10, 150}, // the socket, the output buffer and the largest window
		"large": {3, 2 << 20, 1},
	} {
		t.Run(name, func(t *testing.T) {
			onCluster(t, func(t *testing.T, c *testCluster) {
				stalled, other := c.connect(), c.connect()
				fillWith(other, "q", size.messages, size.bytes)
				stalled.Send(&amqp091.BasicConsume{Queue: "q", NoWait: true})
				c.pass(time.Second)
				ready := other.Look("q").MessageCount
				if taken := size.messages - int(ready); taken < 1 || taken > size.most {
					t.Fatalf("%d messages were delivered, want 1 to %d", taken, size.most)
				}
				c.expectPromptService(other)
				c.failOver()
				c.pass(time.Second)
				if now := other.Look("q").MessageCount; int(ready-now)*size.bytes > 64<<10 {
					t.Fatalf("the new leader delivered %d more messages", ready-now)
				}
				for range size.messages {
					stalled.Deliver()
				}
			}, roomy)
		})
	}
}

func TestSlowClientsOfLargeMessagesShareOutputBudget(t *testing.T) {
	skipIfShort(t)
	// Each client counts for an eighth of the budget, and one more message is admitted per second.
	const clients, size, budget, most = 15, 1400 << 10, 4 << 20, 10
	for name, request := range map[string]func(queue string) amqp091.Method{
		"consume": func(q string) amqp091.Method { return &amqp091.BasicConsume{Queue: q, NoWait: true} },
		"get":     func(q string) amqp091.Method { return &amqp091.BasicGet{Queue: q} },
	} {
		t.Run(name, func(t *testing.T) {
			onCluster(t, func(t *testing.T, c *testCluster) {
				other := c.connect()
				fanOut(other, clients, size)
				var slow []*amqptest.Channel
				for i := range clients {
					slow = append(slow, c.connectTo(role(i%3)))
				}
				for i, ch := range slow {
					ch.Send(request(fmt.Sprint(i)))
				}
				c.pass(500 * time.Millisecond)
				var served []*amqptest.Channel
				for i, ch := range slow {
					if other.Look(fmt.Sprint(i)).MessageCount == 0 {
						served = append(served, ch)
					}
				}
				if len(served) > most {
					t.Fatalf("%d messages are buffered at once, want at most %d", len(served), most)
				}
				c.expectPromptService(other)

				// Clients that read or leave release their share, so the others need not wait a second each.
				for i, ch := range served {
					if i%2 == 0 {
						ch.Cut()
					} else {
						ch.Next()
					}
				}
				c.pass(200 * time.Millisecond)
				for i, ch := range slow {
					if !slices.Contains(served, ch) && other.Look(fmt.Sprint(i)).MessageCount != 0 {
						t.Errorf("client %d still waits", i)
					}
				}
			}, roomy, outputBudget(budget))
		})
	}
}

func TestGetsWaitForStalledClient(t *testing.T) {
	skipIfShort(t)
	const channels, size, most = 12, 1 << 20, 9
	for name, holder := range map[string]role{"leader": oldLeader, "follower": third} {
		t.Run(name, func(t *testing.T) {
			onCluster(t, func(t *testing.T, c *testCluster) {
				stalled, other := c.connectTo(holder), c.connectTo(holder)
				fillWith(other, "q", channels, size)
				var gets []byte
				for i := range uint16(channels) {
					gets = (&amqp091.BasicGet{Queue: "q"}).AppendFrame(gets, stalled.Conn.Channel(2+i).Number)
				}
				stalled.Raw(gets)
				c.pass(time.Second)
				if taken := channels - other.Look("q").MessageCount; taken > most {
					t.Fatalf("%d MiB are buffered for one client, want at most %d", taken, most)
				}
				c.expectPromptService(other)
				for i := range uint16(channels) {
					stalled.Conn.Expect(2+i, amqp091.BasicGetOkID)
				}
			}, roomy)
		})
	}
}

// Large messages share the link with the other sessions of their node.
func TestLargeMessagesDoNotDelayOtherSessions(t *testing.T) {
	skipIfShort(t)
	const consumers, size = 4, 5 << 20
	onCluster(t, func(t *testing.T, c *testCluster) {
		other := c.connect()
		var large []*amqptest.Channel
		for range consumers {
			large = append(large, c.connect())
		}
		fanOut(other, consumers, size)
		fillWith(other, "small", 1, 1)
		c.Net.Late(c.host(oldLeader), 10*time.Millisecond) // the link now carries 25 MiB/s
		for i, ch := range large {
			ch.Consume(fmt.Sprint(i), "")
		}
		began := time.Now()
		other.Consume("small", "")
		other.Deliver()
		if time.Since(began) > 200*time.Millisecond {
			t.Errorf("a small message waited %v for the large ones", time.Since(began))
		}
		for _, ch := range large {
			if n := len(ch.Deliver().Body); n != size {
				t.Fatalf("got %d bytes, want %d", n, size)
			}
		}
	}, roomy)
}
