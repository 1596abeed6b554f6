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

// TestClaimsComeToRest: consumers of a limited queue come and go, and give messages back while others wait for more. When all are gone, nothing is
// claimed for anybody: the log stands still, a purge takes everything, and a get finds nothing.
func TestClaimsComeToRest(t *testing.T) {
	const workers, rounds = 6, 40
	synctest.Test(t, func(t *testing.T) {
		a := startAlone(t, Config{})
		w := a.connect()
		arguments, err := amqp091.AppendMap(nil, amqp091.Map{"x-max-length": int64(1000)})
		check(t, err)
		w.declare(Queue{Name: "q", Durable: true, Arguments: arguments})
		a.slow.Store(int64(300 * time.Microsecond))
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
							if got++; got%3 == 0 {
								kind = fsm.Return
							}
							_ = ch.SettleTag(kind, d.Tag, false) // which may be an earlier channel's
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
		if _, err := w.session.Purge(within(t), "q"); err != nil {
			t.Fatal(err)
		}
		if found, err := w.channel(100).Get(within(t), "q", true, func(*Delivery, uint64) {}); found || err != nil {
			t.Errorf("found: %t, %v", found, err)
		}
		entries := func() uint64 { a.gate.Lock(); defer a.gate.Unlock(); return a.index }
		time.Sleep(time.Second)
		before := entries()
		time.Sleep(5 * time.Second)
		if now := entries(); now > before+5 {
			t.Errorf("%d entries in five idle seconds", now-before)
		}
	})
}

// limited declares a queue with a limited length, and other arguments.
func (w *wire) limited(name string, more []byte) {
	w.t.Helper()
	arguments, err := amqp091.AppendMap(nil, amqp091.Map{"x-max-length": int64(10_000)})
	check(w.t, err)
	w.declare(Queue{Name: name, Durable: true, Arguments: append(arguments, more...)})
}

// TestClaimsKeepTheOrder: a client that reads faster than the log answers gets nothing before what was claimed for it earlier.
func TestClaimsKeepTheOrder(t *testing.T) {
	const messages, size = 3000, 1100
	synctest.Test(t, func(t *testing.T) {
		a := startAlone(t, Config{})
		w, s := a.connect(), a.sluggish()
		w.limited("q", nil)
		for i := range messages {
			w.publish("q", string(binary.BigEndian.AppendUint64(make([]byte, size-8), uint64(i))))
		}
		a.slow.Store(int64(5 * time.Millisecond))
		s.consume(s.channel(1), Consumer{Queue: "q"})
		time.Sleep(time.Millisecond)
		body := make([]byte, size)
		for i := range messages {
			_, err := io.ReadFull(s.reads, body)
			check(t, err)
			if n := binary.BigEndian.Uint64(body[size-8:]); n != uint64(i) {
				t.Fatalf("message %d came as number %d", n, i)
			}
		}
		a.slow.Store(0)
	})
}

// TestTheNextActiveConsumerOfALimitedQueue gets nothing that was claimed for the last one before what that held.
func TestTheNextActiveConsumerOfALimitedQueue(t *testing.T) {
	a := startAlone(t, Config{})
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
	v := a.broker.current.Load().existingView(info.Number)
	a.gate.Lock()
	check(t, ch.SettleTag(fsm.Acknowledge, first.Tag, false))
	eventually(t, "a claim is on its way", func() bool { v.mu.Lock(); defer v.mu.Unlock(); return v.claims.adding > 0 })
	one.session.Close()
	a.gate.Unlock()
	for _, body := range []string{"2", "3", "4"} {
		two.next("two", body)
	}
}

// TestALimitedQueueGoesOnWithoutAcknowledgements although its channel may have one unacknowledged delivery only: these are none.
func TestALimitedQueueGoesOnWithoutAcknowledgements(t *testing.T) {
	a := startAlone(t, Config{})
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

// TestConsumersOfALimitedQueueWaitForWhatComes although a message came back that expired before anybody took it, and was the last of its priority:
// a queue that has room for one takes as many at once as consumers wait for.
func TestConsumersOfALimitedQueueWaitForWhatComes(t *testing.T) {
	const priority, waiting = "\x08\x00\x05", 5
	synctest.Test(t, func(t *testing.T) {
		a := startAlone(t, Config{})
		w := a.connect()
		arguments, err := amqp091.AppendMap(nil, amqp091.Map{"x-max-length": int64(1), "x-overflow": "reject-publish", "x-max-priority": int64(9), "x-message-ttl": int64(1000)})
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
			check(t, w.session.Publish(within(t), list, CompleterFunc(func(r fsm.Result) { check(t, resultError(r)) })))
			check(t, w.session.Settled(within(t)))
		}
		publish(priority, 1)
		d := w.next("t", "")
		check(t, ch.Cancel(within(t), "t"))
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

// TestWhatWasDroppedIsNotClaimed: the next message of a limited queue comes at once, however many that had been read before it were dropped
// meanwhile. Each of them would cost an entry.
func TestWhatWasDroppedIsNotClaimed(t *testing.T) {
	const length, most = 100, 20
	for name, take := range map[string]func(w *wire, ch *Channel) Delivery{
		"consumer": func(w *wire, _ *Channel) Delivery { return w.next("t", "") },
		"get": func(w *wire, ch *Channel) (got Delivery) {
			_, err := ch.Get(within(w.t), "q", false, func(d *Delivery, _ uint64) { got = *d })
			check(w.t, err)
			return got
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				a := startAlone(t, Config{})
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
				before := a.broker.stats.entries.Load()
				check(t, ch.SettleTag(fsm.Acknowledge, first.Tag, false))
				if d := take(w, ch); string(d.Message.Body) != "new" {
					t.Errorf("%q came", d.Message.Body)
				}
				if entries := a.broker.stats.entries.Load() - before; entries > most {
					t.Errorf("it took %d entries", entries)
				}
			})
		})
	}
}
