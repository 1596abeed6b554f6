package broker

import (
	"encoding/binary"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// Consumers of a limited queue come and go, and requeue messages while others wait. After the last
// one has left, no claims remain: a purge removes everything, a get finds nothing and the log is
// idle.
func TestClaimsAreReleasedWithoutConsumers(t *testing.T) {
	const workers, rounds = 6, 40
	synctest.Test(t, func(t *testing.T) {
		a := startNode(t, Config{})
		w := a.connect()
		arguments, err := amqp091.AppendMap(nil, amqp091.Map{"x-max-length": int64(1000)})
		check(t, err)
		w.declare(Queue{Name: "q", Durable: true, Arguments: arguments})
		a.latency.Store(int64(300 * time.Microsecond))
		done := make(chan struct{}, workers)
		for i := range workers {
			c := a.connect()
			go func() {
				defer func() { done <- struct{}{} }()
				got := i
				for id := range uint32(rounds) {
					ch := c.channel(id + 1)
					c.consume(ch, Consumer{Queue: "q"})
					for end := time.After(time.Duration(3+i) * time.Millisecond); end != nil; {
						select {
						case d := <-c.delivered:
							kind := fsm.Acknowledge
							got++
							if got%3 == 0 {
								kind = fsm.Return
							}
							// Ignore the error, because the tag may belong to an earlier channel.
							_ = ch.SettleTag(kind, d.Tag, false)
						case <-end:
							end = nil
						}
					}
					ch.Close()
				}
			}()
		}
		for left := workers; left > 0; {
			select {
			case <-done:
				left--
			default:
				w.publish("q", "m")
			}
		}
		if _, err := w.session.Purge(testContext(t), "q"); err != nil {
			t.Fatal(err)
		}
		if found, err := w.channel(100).Get(testContext(t), "q", true,
			func(*Delivery, uint64) {}); found || err != nil {
			t.Errorf("get after purge: found %t, error %v; want nothing", found, err)
		}
		entries := func() uint64 { a.gate.Lock(); defer a.gate.Unlock(); return a.index }
		time.Sleep(time.Second)
		before := entries()
		time.Sleep(5 * time.Second)
		if now := entries(); now > before+5 {
			t.Errorf("got %d entries in five idle seconds, want at most 5", now-before)
		}
	})
}

// limited declares a queue with a length limit and further arguments.
func (w *testClient) limited(name string, more []byte) {
	w.t.Helper()
	arguments, err := amqp091.AppendMap(nil, amqp091.Map{"x-max-length": int64(10_000)})
	check(w.t, err)
	w.declare(Queue{Name: name, Durable: true, Arguments: append(arguments, more...)})
}

// Messages arrive in order even if the client reads faster than claims are applied.
func TestClaimsPreserveOrder(t *testing.T) {
	const messages, size = 3000, 1100
	synctest.Test(t, func(t *testing.T) {
		a := startNode(t, Config{})
		w, s := a.connect(), a.connectSlow()
		w.limited("q", nil)
		for i := range messages {
			w.publish("q", string(binary.BigEndian.AppendUint64(make([]byte, size-8), uint64(i))))
		}
		a.latency.Store(int64(5 * time.Millisecond))
		s.consume(s.channel(1), Consumer{Queue: "q"})
		time.Sleep(time.Millisecond)
		body := make([]byte, size)
		for i := range messages {
			_, err := io.ReadFull(s.reads, body)
			check(t, err)
			if n := binary.BigEndian.Uint64(body[size-8:]); n != uint64(i) {
				t.Fatalf("got message %d, want %d", n, i)
			}
		}
		a.latency.Store(0)
	})
}

// The next single active consumer gets the previous consumer's requeued messages first, before the
// messages that were reserved for that consumer but never delivered.
func TestLimitedQueuePreservesSingleActiveOrder(t *testing.T) {
	a := startNode(t, Config{})
	one, two := a.connect(), a.connect()
	two.limited("q", singleActive)
	ch := one.channel(1)
	ch.Qos(2, false)
	one.consume(ch, Consumer{Queue: "q", Tag: "one"})
	two.consume(two.channel(1), Consumer{Queue: "q", Tag: "two"})
	two.publish("q", "1", "2", "3", "4")
	first := one.next("one", "1")
	one.next("one", "2")
	info, _ := a.machine.Queue(1, "q")
	disp := a.broker.current.Load().existingDispatcher(info.Number)
	a.gate.Lock()
	check(t, ch.SettleTag(fsm.Acknowledge, first.Tag, false))
	eventually(t, "a claim is in flight", func() bool {
		disp.Probe().Lock()
		defer disp.Probe().Unlock()
		return disp.Probe().State().ClaimsAdding > 0
	})
	one.session.Close()
	a.gate.Unlock()
	for _, body := range []string{"2", "3", "4"} {
		two.next("two", body)
	}
}

// Auto-ack deliveries do not count against a channel-wide prefetch count of 1.
func TestLimitedQueueDeliversToAutoAckConsumer(t *testing.T) {
	a := startNode(t, Config{})
	w := a.connect()
	w.limited("q", nil)
	for range 50 {
		w.publish("q", "m")
	}
	ch := w.channel(1)
	ch.Qos(1, true)
	w.consume(ch, Consumer{Queue: "q", AutoAck: true})
	for range 50 {
		w.next("", "m")
	}
}

// A requeued message expires before redelivery and leaves its priority level empty. Afterwards, a
// queue limited to one message must still accept as many as its consumers have credit for.
func TestClaimsSurviveExpiredRequeue(t *testing.T) {
	const priority, waiting = "\x08\x00\x05", 5
	synctest.Test(t, func(t *testing.T) {
		a := startNode(t, Config{})
		w := a.connect()
		arguments, err := amqp091.AppendMap(nil,
			amqp091.Map{"x-max-length": int64(1), "x-overflow": "reject-publish",
				"x-max-priority": int64(9), "x-message-ttl": int64(1000)})
		check(t, err)
		w.declare(Queue{Name: "q", Durable: true, Arguments: arguments})
		ch := w.channel(1)
		ch.Qos(waiting, false)
		w.consume(ch, Consumer{Queue: "q", Tag: "t"})
		publish := func(properties string, n int) {
			t.Helper()
			list := make([]Publication, n)
			for i := range list {
				list[i] = Publication{RoutingKey: "q", Properties: []byte(properties)}
			}
			check(t, w.session.Publish(testContext(t), list,
				CompleterFunc(func(r fsm.Result) { check(t, resultError(r)) })))
			check(t, w.session.Settled(testContext(t)))
		}
		publish(priority, 1)
		d := w.next("t", "")
		check(t, ch.Cancel(testContext(t), "t"))
		check(t, ch.SettleTag(fsm.Return, d.Tag, false))
		time.Sleep(2 * time.Second)
		w.consume(ch, Consumer{Queue: "q", Tag: "t"})
		for range 3 {
			synctest.Wait()
			publish("", waiting)
			for range waiting {
				check(t, ch.SettleTag(fsm.Acknowledge, w.next("t", "").Tag, false))
			}
		}
	})
}

// A queue with a length limit delivers its next message promptly even if the limit has dropped many
// messages that were already read ahead. Trying to claim each of those would cost a log entry.
func TestDroppedMessagesAreNotClaimed(t *testing.T) {
	const length, maxEntries = 100, 20
	for name, take := range map[string]func(w *testClient, ch *Channel) Delivery{
		"consumer": func(w *testClient, _ *Channel) Delivery { return w.next("t", "") },
		"get": func(w *testClient, ch *Channel) (got Delivery) {
			_, err := ch.Get(testContext(w.t), "q", false, func(d *Delivery, _ uint64) { got = *d })
			check(w.t, err)
			return got
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				a := startNode(t, Config{})
				w := a.connect()
				arguments, err := amqp091.AppendMap(nil, amqp091.Map{"x-max-length": int64(length)})
				check(t, err)
				w.declare(Queue{Name: "q", Durable: true, Arguments: arguments})
				fill := func(body string) {
					for range length {
						w.publish("q", body)
					}
				}
				fill("old")
				ch := w.channel(1)
				ch.Qos(1, false)
				if name == "consumer" {
					w.consume(ch, Consumer{Queue: "q", Tag: "t"})
				}
				first := take(w, ch)
				fill("new")
				before := a.broker.Stats().Entries
				check(t, ch.SettleTag(fsm.Acknowledge, first.Tag, false))
				if d := take(w, ch); string(d.Message.Body) != "new" {
					t.Errorf("got %q, want a new message", d.Message.Body)
				}
				if entries := a.broker.Stats().Entries - before; entries > maxEntries {
					t.Errorf("the delivery took %d entries", entries)
				}
			})
		})
	}
}

// A stale message count from a declaration is never reported as exceeding the queue's limit.
func TestReadyCountRespectsLimit(t *testing.T) {
	a := startNode(t, Config{})
	w := a.connect()
	w.declare(Queue{Name: "q", Durable: true, Arguments: []byte("\x0cx-max-lengthb\x02")})
	w.publish("q", "1", "2")
	ch := w.channel(1)
	w.consume(ch, Consumer{Queue: "q"})
	info, err := w.session.queue("q")
	check(t, err)
	if s := w.session.queueState("q", info.Number, 3); s.Ready > 2 {
		t.Errorf("got %d ready messages, want at most 2", s.Ready)
	}
}
