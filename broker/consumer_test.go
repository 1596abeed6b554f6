package broker

import (
	"fmt"
	"slices"
	"testing"

	"github.com/warrenmq/warren/fsm"
)

// Field tables of queue arguments.
var (
	singleActive = []byte("\x18x-single-active-consumert\x01")
	quorum       = []byte("\x0cx-queue-typeS\x00\x00\x00\x06quorum")
)

// The highest priority is served until its prefetch count is reached. Consumers of equal priority
// are served round robin.
func TestConsumerPriorityAndRoundRobin(t *testing.T) {
	w := startNode(t, Config{}).connect()
	w.declare(Queue{Name: "q"})
	ch := w.channel(1)
	ch.Qos(2, false)
	w.consume(ch, Consumer{Queue: "q", Tag: "high", Priority: 10})
	ch.Qos(0, false)
	for _, tag := range []string{"a", "b", "c"} {
		w.consume(ch, Consumer{Queue: "q", Tag: tag})
	}
	w.consume(ch, Consumer{Queue: "q", Tag: "low", Priority: -1})
	var highest uint64
	for i, tag := range []string{"high", "high", "a", "b", "c", "a", "b", "c"} {
		w.publish("q", fmt.Sprint(i))
		if d := w.next(tag, fmt.Sprint(i)); tag == "high" {
			highest = d.Tag
		}
	}
	check(t, ch.SettleTag(fsm.Acknowledge, highest, false))
	w.publish("q", "again")
	w.next("high", "again")
}

// Both the per-consumer prefetch count and the channel-wide one, which all queues share, are
// enforced.
func TestPrefetch(t *testing.T) {
	w := startNode(t, Config{}).connect()
	ch := w.channel(1)
	w.declare(Queue{Name: "q"})
	w.declare(Queue{Name: "other"})
	ch.Qos(3, false)
	ch.Qos(4, true)
	w.consume(ch, Consumer{Queue: "q", Tag: "a"})
	w.consume(ch, Consumer{Queue: "other", Tag: "b"})
	w.publish("q", "1", "2", "3", "4")
	first := w.next("a", "1")
	w.next("a", "2")
	w.next("a", "3")
	w.awaitNoCredit("q")
	w.publish("other", "5", "6", "7")
	w.next("b", "5")
	w.awaitNoCredit("other")
	w.wantNoDelivery()
	check(t, ch.SettleTag(fsm.Acknowledge, first.Tag, false)) // frees one slot for either consumer
	got := w.next("", "")
	w.awaitNoCredit("q")
	w.awaitNoCredit("other")
	w.wantNoDelivery()
	ch.Qos(0, true)
	// Each consumer now gets what its own prefetch count allows: either "b" gets two, or each gets
	// one.
	tags := []string{w.next("", "").ConsumerTag, w.next("", "").ConsumerTag}
	slices.Sort(tags)
	want := []string{"a", "b"}
	if got.ConsumerTag == "a" {
		want[0] = "b"
	}
	if !slices.Equal(tags, want) {
		t.Fatalf("the rest went to %v, want %v", tags, want)
	}
	w.wantNoDelivery()
	w.awaitNoCredit("q")
	w.awaitNoCredit("other")
}

// An acknowledgement for one queue lets another queue deliver on the same channel.
func TestChannelCreditIsSharedAcrossQueues(t *testing.T) {
	w := startNode(t, Config{}).connect()
	ch := w.channel(1)
	w.declare(Queue{Name: "q"})
	w.declare(Queue{Name: "other"})
	ch.Qos(1, true)
	w.consume(ch, Consumer{Queue: "q", Tag: "a"})
	w.consume(ch, Consumer{Queue: "other", Tag: "b"})
	w.publish("q", "1")
	for range 100 {
		d := w.next("a", "1")
		w.publish("other", "2")
		w.awaitNoCredit("other")
		w.wantNoDelivery()
		check(t, ch.SettleTag(fsm.Acknowledge, d.Tag, false))
		d = w.next("b", "2")
		w.publish("q", "1")
		w.awaitNoCredit("q")
		check(t, ch.SettleTag(fsm.Acknowledge, d.Tag, false))
	}
}

func TestConsumeRefusals(t *testing.T) {
	a := startNode(t, Config{})
	w, other := a.connect(), a.connect()
	w.declare(Queue{Name: "q"})
	w.declare(Queue{Name: "mine", Exclusive: true})
	w.declare(Queue{Name: "single", Arguments: singleActive})
	ch, second := w.channel(1), w.channel(2)
	consume := func(c Consumer) error { return ch.Consume(testContext(t), c, func(string) {}) }
	w.consume(ch, Consumer{Queue: "q", Tag: "t"})
	wantError(t, consume(Consumer{Queue: "missing", Tag: "t"}), fsm.NotAllowed,
		"NOT_ALLOWED - attempt to reuse consumer tag 't'")
	w.consume(second, Consumer{Queue: "q", Tag: "t"})
	wantError(t, consume(Consumer{Queue: "missing"}), fsm.NotFound, "NOT_FOUND - no queue 'missing' in vhost '/'")
	wantError(t, other.channel(1).Consume(testContext(t), Consumer{Queue: "mine", Exclusive: true},
		func(string) {}), fsm.ResourceLocked, "does not match that of the original declaration")
	wantError(t, consume(Consumer{Queue: "q", Exclusive: true}), fsm.AccessRefused,
		"ACCESS_REFUSED - queue 'q' in vhost '/' in exclusive use")
	wantError(t, consume(Consumer{Queue: "single", Exclusive: true}), fsm.AccessRefused,
		"queue 'single' in vhost '/' in exclusive use")
	w.consume(ch, Consumer{Queue: "mine", Exclusive: true})
	wantError(t, consume(Consumer{Queue: "mine"}), fsm.AccessRefused, "queue 'mine' in vhost '/' in exclusive use")
}

// Only the active consumer receives. The next one takes over immediately after a cancel. A new
// consumer of a higher priority takes over once the active one has no unacknowledged deliveries.
func TestSingleActiveConsumer(t *testing.T) {
	a := startNode(t, Config{})
	w, other := a.connect(), a.connect()
	w.declare(Queue{Name: "q", Arguments: singleActive})
	ch := w.channel(1)
	w.consume(ch, Consumer{Queue: "q", Tag: "first"})
	w.consume(ch, Consumer{Queue: "q", Tag: "second"})
	w.publish("q", "1", "2")
	one, two := w.next("first", "1"), w.next("first", "2")
	w.consume(ch, Consumer{Queue: "q", Tag: "high", Priority: 5})
	w.publish("q", "3")
	w.awaitNoCredit("q") // the active consumer gets nothing new while a higher-priority one waits
	check(t, ch.SettleTag(fsm.Acknowledge, one.Tag, false))
	w.awaitNoCredit("q")
	w.wantNoDelivery()
	if rows := w.session.Consumers("first"); len(rows) != 1 || !rows[0].Active {
		t.Fatalf("unexpected consumers: %+v", rows)
	}
	check(t, ch.SettleTag(fsm.Acknowledge, two.Tag, false))
	w.next("high", "3")
	check(t, ch.Cancel(testContext(t), "high"))
	w.publish("q", "4")
	w.next("first", "4") // delivered although the cancelled consumer has an unacknowledged delivery
	otherChannel := other.channel(1)
	other.consume(otherChannel, Consumer{Queue: "q", Tag: "last"})
	ch.Close()
	check(t, w.session.Settled(testContext(t)))
	other.next("last", "3")
	other.next("last", "4")
}

// Order is preserved when the active consumer disconnects with unacknowledged deliveries.
func TestSingleActiveFailoverPreservesOrder(t *testing.T) {
	a := startNode(t, Config{})
	one, two := a.connect(), a.connect()
	two.declare(Queue{Name: "q", Durable: true, Arguments: singleActive})
	ch := one.channel(1)
	ch.Qos(2, false)
	one.consume(ch, Consumer{Queue: "q", Tag: "one"})
	two.consume(two.channel(1), Consumer{Queue: "q", Tag: "two"})
	two.publish("q", "1", "2", "3", "4")
	one.next("one", "1")
	one.next("one", "2")
	one.session.Close()
	for _, body := range []string{"1", "2", "3", "4"} {
		two.next("two", body)
	}
}

func TestGetOnSingleActiveQueue(t *testing.T) {
	w := startNode(t, Config{}).connect()
	ch := w.channel(1)
	w.declare(Queue{Name: "q", Durable: true, Arguments: append(append([]byte{}, quorum...), singleActive...)})
	w.declare(Queue{Name: "k", Arguments: singleActive})
	_, err := ch.Get(testContext(t), "q", true, func(*Delivery, uint64) {})
	wantError(t, err, fsm.ResourceLocked, "basic.get operations are not supported by quorum queues with single active consumer")
	_, err = ch.Get(testContext(t), "k", true, func(*Delivery, uint64) {})
	check(t, err)
}

// An auto-delete queue is gone by the time the cancel or close of its last consumer is answered.
func TestAutoDeletePrecedesAnswer(t *testing.T) {
	a := startNode(t, Config{})
	watcher := a.connect()
	gone := func(name string) {
		t.Helper()
		_, err := watcher.session.QueueExists(testContext(t), name)
		wantError(t, err, fsm.NotFound, "no queue '"+name+"' in vhost '/'")
	}
	for i := range 20 {
		w := a.connect()
		ch := w.channel(1)
		for _, name := range []string{"cancelled", "closed", "ended"} {
			w.declare(Queue{Name: name, AutoDelete: true})
		}
		w.consume(ch, Consumer{Queue: "cancelled", Tag: "t"})
		w.consume(ch, Consumer{Queue: "closed"})
		check(t, ch.Cancel(testContext(t), "t"))
		gone("cancelled")
		if i%2 == 0 {
			w.consume(w.channel(2), Consumer{Queue: "ended"})
		}
		ch.Close()
		check(t, w.session.Settled(testContext(t)))
		gone("closed")
		if _, err := watcher.session.QueueExists(testContext(t), "ended"); err != nil {
			t.Fatal(err)
		}
		w.session.Close()
		check(t, w.session.Settled(testContext(t)))
		if i%2 == 0 {
			gone("ended")
		}
	}
}

func TestQueueDeletionFreesConsumerTag(t *testing.T) {
	w := startNode(t, Config{}).connect()
	ch := w.channel(1)
	w.declare(Queue{Name: "q"})
	w.consume(ch, Consumer{Queue: "q", Tag: "t"})
	_, err := w.session.DeleteQueue(testContext(t), "q", false, false)
	check(t, err)
	select {
	case c := <-w.cancelled:
		if c.ConsumerTag != "t" || c.Channel != 1 || c.Cause != QueueGone {
			t.Fatalf("unexpected cancellation: %+v", c)
		}
	case <-testContext(t).Done():
		t.Fatal("the consumer was not cancelled")
	}
	w.declare(Queue{Name: "q"})
	w.consume(ch, Consumer{Queue: "q", Tag: "t"})
}

// Messages published before a cancel, get or purge go to the consumers that were already waiting.
func TestWaitingConsumersPrecedeRequests(t *testing.T) {
	w := startNode(t, Config{}).connect()
	ch := w.channel(1)
	w.declare(Queue{Name: "q"})
	for i := range 200 {
		w.consume(ch, Consumer{Queue: "q", Tag: "a", AutoAck: true})
		for _, body := range []string{"1", "2", "3"} {
			check(t, w.session.Publish(t.Context(),
				[]Publication{{RoutingKey: "q", Body: []byte(body)}}, CompleterFunc(func(fsm.Result) {})))
		}
		switch i % 3 {
		case 0:
			check(t, ch.Cancel(t.Context(), "a"))
		case 1:
			found, err := ch.Get(t.Context(), "q", true, func(*Delivery, uint64) {})
			check(t, err)
			if found {
				t.Fatal("a get took a message from a waiting consumer")
			}
		case 2:
			if n, err := w.session.Purge(t.Context(), "q"); err != nil || n != 0 {
				t.Fatal("a purge took a message from a waiting consumer", n, err)
			}
		}
		w.next("a", "1")
		w.next("a", "2")
		w.next("a", "3")
		check(t, ch.Cancel(t.Context(), "a"))
	}
}

// Queues that deliver concurrently do not exceed the channel-wide prefetch count, and an auto-ack
// consumer waits for it too.
func TestChannelPrefetchHoldsAcrossQueues(t *testing.T) {
	w := startNode(t, Config{}).connect()
	ch := w.channel(1)
	ch.Qos(1, true)
	var all []Publication
	for i := range 8 {
		q := string(rune('a' + i))
		w.declare(Queue{Name: q})
		w.consume(ch, Consumer{Queue: q, Tag: q})
		for range 25 {
			all = append(all, Publication{RoutingKey: q, Body: []byte("m")})
		}
	}
	w.declare(Queue{Name: "unacknowledged"})
	w.consume(ch, Consumer{Queue: "unacknowledged", Tag: "n", AutoAck: true})
	check(t, w.session.Publish(t.Context(), all, CompleterFunc(func(fsm.Result) {})))
	d := w.next("", "")
	w.publish("unacknowledged", "n")
	for range len(all) - 1 {
		select {
		case early := <-w.delivered:
			t.Fatalf("%s got a message while %s was using the channel's only credit", early.ConsumerTag, d.ConsumerTag)
		default:
		}
		check(t, ch.SettleTag(fsm.Acknowledge, d.Tag, false))
		if d = w.next("", ""); d.ConsumerTag == "n" {
			d = w.next("", "")
		}
	}
}
