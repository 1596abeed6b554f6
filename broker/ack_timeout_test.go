package broker

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

// Overdue deliveries are requeued and their consumer is cancelled. Other consumers are unaffected.
func TestAckTimeout(t *testing.T) {
	// Fake time ensures that the second delivery precedes the first timeout.
	synctest.Test(t, func(t *testing.T) {
		a := startNode(t, Config{ConsumerTimeout: time.Hour})
		w, other := a.connect(), a.connect()
		ch := w.channel(1)
		w.declare(Queue{Name: "q"})
		w.declare(Queue{Name: "slow"})
		w.consume(ch, Consumer{Queue: "slow", Tag: "lenient"})
		w.publish("slow", "s")
		w.next("lenient", "s")
		w.consume(ch, Consumer{Queue: "q", Tag: "strict", Timeout: 100 * time.Millisecond})
		w.publish("q", "1", "2")
		w.next("strict", "1")
		w.next("strict", "2")
		other.consume(other.channel(1), Consumer{Queue: "q", Tag: "o"})
		select {
		case c := <-w.cancelled:
			if c != (Cancellation{Channel: 1, ConsumerTag: "strict", Cause: AckTimeout,
				Timeout: 100 * time.Millisecond}) {
				t.Fatalf("unexpected cancellation: %+v", c)
			}
		case <-testContext(t).Done():
			t.Fatal("the consumer was not cancelled")
		}
		for _, body := range []string{"1", "2"} {
			if d := other.next("o", body); !d.Redelivered {
				t.Fatalf("unexpected delivery: %+v", d)
			}
		}
		if rows := w.session.Consumers("lenient"); len(rows) != 1 || rows[0].Unacked != 1 ||
			rows[0].Timeout != time.Hour {
			t.Fatalf("unexpected consumers: %+v", rows)
		}
		if rows := w.session.Consumers("strict"); len(rows) != 0 || len(w.cancelled) != 0 {
			t.Fatalf("unexpected consumers: %+v", rows)
		}
	})
}

func TestAckTimeoutPrecedence(t *testing.T) {
	w := startNode(t, Config{ConsumerTimeout: time.Hour}).connect()
	ch := w.channel(1)
	arguments := append(append([]byte{}, quorum...), "\x12x-consumer-timeoutI\x00\x00\x03\xe8"...)
	w.declare(Queue{Name: "q", Durable: true, Arguments: arguments})
	w.consume(ch, Consumer{Queue: "q", Tag: "queues"})
	w.consume(ch, Consumer{Queue: "q", Tag: "own", Timeout: time.Minute})
	rows := w.session.Consumers("q")
	if len(rows) != 2 || rows[0].Timeout != time.Minute || rows[1].Timeout != time.Second {
		t.Fatalf("unexpected consumers: %+v", rows)
	}
}

// The next single active consumer starts with the deliveries that timed out on the previous one.
func TestAckTimeoutPreservesSingleActiveOrder(t *testing.T) {
	const queues = 20
	for range 20 {
		synctest.Test(t, func(t *testing.T) {
			a := startNode(t, Config{ConsumerTimeout: time.Hour})
			one, two := a.connect(), a.connect()
			ch, other := one.channel(1), two.channel(1)
			ch.Qos(2, false)
			other.Qos(1, false)
			for i := range queues {
				q := fmt.Sprint("q", i)
				two.declare(Queue{Name: q, Durable: true, Arguments: singleActive})
				one.consume(ch, Consumer{Queue: q, Tag: "one" + q, Timeout: 100 * time.Millisecond})
				two.consume(other, Consumer{Queue: q, Tag: "two" + q})
				two.publish(q, "1", "2", "3", "4")
			}
			for range 2 * queues {
				one.next("", "")
			}
			for range queues {
				two.next("", "1")
			}
		})
	}
}

// A client reopens a channel number while a consumer of the old channel is being cancelled. The
// cancellation must not be sent, because the client would attribute it to the new channel.
func TestNoCancellationOnClosedChannel(t *testing.T) {
	w := startNode(t, Config{}).connect()
	w.declare(Queue{Name: "q"})
	ch := w.channel(1)
	w.consume(ch, Consumer{Queue: "q", Tag: "t", Timeout: time.Hour})
	w.publish("q", "m")
	w.next("t", "m")
	info, err := w.session.queue("q")
	check(t, err)
	disp := w.session.leadership.dispatcher(info.Number)
	disp.Probe().Lock() // blocks ch.expire before it notifies the client
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		ch.expire(w.session.leadership.age() + time.Hour)
	}()
	eventually(t, "the consumer is removed",
		func() bool { ch.mu.Lock(); defer ch.mu.Unlock(); return ch.consumers.Len() == 0 })
	ch.Close()
	w.channel(1)
	disp.Probe().Unlock()
	<-ended
	if len(w.cancelled) > 0 {
		t.Errorf("unexpected cancellation: %+v", <-w.cancelled)
	}
}
