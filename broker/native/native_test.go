package native_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/warrenmq/warren/client"
)

func must[T any](t testing.TB) func(T, error) T {
	return func(v T, err error) T {
		t.Helper()
		ok(t, err)
		return v
	}
}

func ok(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func declare(t testing.TB, ch *client.Channel, q client.Queue) client.QueueState {
	t.Helper()
	return must[client.QueueState](t)(ch.DeclareQueue(testContext(t), q))
}

func publish(t testing.TB, ch *client.Channel, key string, bodies ...string) {
	t.Helper()
	for _, b := range bodies {
		c := must[client.Confirmation](t)(ch.Publish(testContext(t), "", key, client.Message{Body: []byte(b)}))
		if c.Routed != 1 {
			t.Fatalf("message %q was routed to %d queues, want 1", b, c.Routed)
		}
	}
}

func next(t testing.TB, s *client.Consumer) *client.Delivery {
	t.Helper()
	select {
	case d, open := <-s.Deliveries():
		if !open {
			t.Fatalf("the consumer ended: %v", s.Err())
		}
		return d
	case <-testContext(t).Done():
		t.Fatal("timed out waiting for a delivery")
		return nil
	}
}

func TestPublishConsumeAck(t *testing.T) {
	node := start(t)
	_, ch := dial(t, node)
	ok(t, ch.DeclareExchange(testContext(t), client.Exchange{Name: "orders", Kind: "topic", Durable: true}))
	declare(t, ch, client.Queue{Name: "invoices", Durable: true})
	ok(t, ch.Bind(testContext(t), "orders", "invoices", "order.*.paid", nil))
	for i := range 10 {
		c := must[client.Confirmation](t)(ch.Publish(testContext(t), "orders", "order.42.paid", client.Message{Body: fmt.Append(nil, i), ContentType: "text/plain"}))
		if c.Routed != 1 {
			t.Fatalf("routed to %d queues, want 1", c.Routed)
		}
	}
	s := must[*client.Consumer](t)(ch.Consume(testContext(t), "invoices", client.ConsumeOptions{}))
	for i := range 10 {
		d := next(t, s)
		if string(d.Body) != fmt.Sprint(i) || d.Redelivered || d.ContentType != "text/plain" || d.Exchange != "orders" || d.RoutingKey != "order.42.paid" {
			t.Fatalf("delivery %d is %+v", i, d)
		}
		ok(t, d.Ack(testContext(t)))
	}
	ok(t, s.Cancel(testContext(t)))
	if q := declare(t, ch, client.Queue{Name: "invoices", Passive: true}); q.Messages != 0 || q.Consumers != 0 {
		t.Fatalf("got queue state %+v after all acks, want it empty", q)
	}
}

func TestRequeuePreservesOrder(t *testing.T) {
	node := start(t)
	_, ch := dial(t, node)
	declare(t, ch, client.Queue{Name: "q", Durable: true})
	publish(t, ch, "q", "a", "b", "c", "d")
	get := func() *client.Delivery { return must[*client.Delivery](t)(ch.Get(testContext(t), "q", false)) }
	a := get()
	ok(t, a.Nack(testContext(t), true))
	again := get()
	if string(again.Body) != "a" || !again.Redelivered {
		t.Fatalf("got %q, redelivered %v; want a, true", again.Body, again.Redelivered)
	}
	b, c := get(), get()
	for _, d := range []*client.Delivery{c, again, b} {
		ok(t, d.Nack(testContext(t), true))
	}
	for _, want := range []string{"a", "b", "c", "d"} {
		d := get()
		if string(d.Body) != want {
			t.Fatalf("got %q, want %q", d.Body, want)
		}
		ok(t, d.Reject(testContext(t)))
	}
	if d := get(); d != nil {
		t.Fatalf("got rejected message %q, want an empty queue", d.Body)
	}
}

func TestPrefetchAndRoundRobin(t *testing.T) {
	node := start(t)
	_, one := dial(t, node)
	_, two := dial(t, node)
	declare(t, one, client.Queue{Name: "q", Durable: true})
	ok(t, one.Qos(testContext(t), 3, false))
	ok(t, two.Qos(testContext(t), 3, false))
	first := must[*client.Consumer](t)(one.Consume(testContext(t), "q", client.ConsumeOptions{}))
	second := must[*client.Consumer](t)(two.Consume(testContext(t), "q", client.ConsumeOptions{}))
	for i := range 10 {
		publish(t, one, "q", fmt.Sprint(i))
	}
	got := map[string]bool{}
	for range 3 {
		got[string(next(t, first).Body)] = true
		got[string(next(t, second).Body)] = true
	}
	if len(got) != 6 {
		t.Fatalf("two consumers with prefetch 3 got %v, want 6 distinct messages", got)
	}
	q := declare(t, one, client.Queue{Name: "q", Passive: true})
	if q.Messages != 4 || q.Consumers != 2 {
		t.Fatalf("got queue state %+v, want 4 ready messages and 2 consumers", q)
	}
}

func TestConnectionCloseRequeuesUnackedMessages(t *testing.T) {
	node := start(t)
	conn, ch := dial(t, node)
	_, other := dial(t, node)
	declare(t, ch, client.Queue{Name: "q", Durable: true})
	declare(t, ch, client.Queue{Name: "mine", Exclusive: true})
	if _, err := other.DeclareQueue(testContext(t), client.Queue{Name: "mine", Exclusive: true}); !errors.Is(err, client.ErrResourceLocked) {
		t.Fatalf("declaring another connection's exclusive queue: got %v, want ErrResourceLocked", err)
	}
	publish(t, ch, "q", "a", "b")
	s := must[*client.Consumer](t)(ch.Consume(testContext(t), "q", client.ConsumeOptions{}))
	next(t, s)
	next(t, s)
	ok(t, conn.Close(testContext(t)))
	t2 := must[*client.Consumer](t)(other.Consume(testContext(t), "q", client.ConsumeOptions{}))
	for _, want := range []string{"a", "b"} {
		if d := next(t, t2); string(d.Body) != want || !d.Redelivered {
			t.Fatalf("got %q redelivered %v, want %q", d.Body, d.Redelivered, want)
		}
	}
	// The exclusive queue is deleted shortly after its connection closes.
	for {
		if _, err := other.DeclareQueue(testContext(t), client.Queue{Name: "mine", Durable: true}); err == nil {
			return
		} else if !errors.Is(err, client.ErrResourceLocked) {
			t.Fatal(err)
		}
	}
}

func TestErrorsMatchClientSentinels(t *testing.T) {
	node := start(t)
	_, ch := dial(t, node)
	declare(t, ch, client.Queue{Name: "q", Durable: true})
	for name, c := range map[string]struct {
		err  error
		want error
	}{
		"missing queue":              {second(ch.DeclareQueue(testContext(t), client.Queue{Name: "none", Passive: true})), client.ErrNotFound},
		"inequivalent":               {second(ch.DeclareQueue(testContext(t), client.Queue{Name: "q", Transient: true})), client.ErrPreconditionFailed},
		"reserved name":              {second(ch.DeclareQueue(testContext(t), client.Queue{Name: "amq.mine"})), client.ErrAccessRefused},
		"missing exchange":           {second(ch.Publish(testContext(t), "none", "k", client.Message{})), client.ErrNotFound},
		"returned":                   {second(ch.Publish(testContext(t), "", "none", client.Message{Mandatory: true})), client.ErrReturned},
		"consume from missing queue": {second(ch.Consume(testContext(t), "none", client.ConsumeOptions{})), client.ErrNotFound},
	} {
		if !errors.Is(c.err, c.want) {
			t.Errorf("%s: got %v, want %v", name, c.err, c.want)
		}
	}
	publish(t, ch, "q", "still works")
}

func second[T any](_ T, err error) error { return err }

func TestRule03PurgeKeepsUnackedMessages(t *testing.T) {
	node := start(t)
	_, ch := dial(t, node)
	declare(t, ch, client.Queue{Name: "q", Durable: true})
	publish(t, ch, "q", "a", "b", "c")
	a := must[*client.Delivery](t)(ch.Get(testContext(t), "q", false))
	if n := must[uint64](t)(ch.Purge(testContext(t), "q")); n != 2 {
		t.Fatalf("purged %d messages, want 2", n)
	}
	ok(t, a.Nack(testContext(t), true))
	if d := must[*client.Delivery](t)(ch.Get(testContext(t), "q", true)); d == nil || string(d.Body) != "a" {
		t.Fatalf("got %v, want the message that was unacknowledged during the purge", d)
	}
	publish(t, ch, "q", "d")
	if d := must[*client.Delivery](t)(ch.Get(testContext(t), "q", true)); d == nil || string(d.Body) != "d" {
		t.Fatalf("got %v after the purge, want d", d)
	}
}

func TestLargeBodiesAreSentInParts(t *testing.T) {
	node := start(t)
	_, ch := dial(t, node)
	declare(t, ch, client.Queue{Name: "q", Durable: true})
	body := bytes.Repeat([]byte("warren"), 1<<20)
	must[client.Confirmation](t)(ch.Publish(testContext(t), "", "q", client.Message{Body: body}))
	if d := must[*client.Delivery](t)(ch.Get(testContext(t), "q", false)); d == nil || !bytes.Equal(d.Body, body) {
		t.Fatal("get returned a different body")
	} else {
		ok(t, d.Nack(testContext(t), true))
	}
	s := must[*client.Consumer](t)(ch.Consume(testContext(t), "q", client.ConsumeOptions{}))
	if d := next(t, s); !bytes.Equal(d.Body, body) {
		t.Fatal("the consumer received a different body")
	}
}

func TestTransactionIsAtomic(t *testing.T) {
	node := start(t)
	_, ch := dial(t, node)
	declare(t, ch, client.Queue{Name: "a", Durable: true})
	declare(t, ch, client.Queue{Name: "b", Durable: true})
	publish(t, ch, "a", "first")
	d := must[*client.Delivery](t)(ch.Get(testContext(t), "a", false))
	tx := ch.Tx()
	tx.Publish("", "b", client.Message{Body: []byte("x")})
	tx.Publish("none", "b", client.Message{Body: []byte("y")})
	tx.Ack(d)
	if _, err := tx.Commit(testContext(t)); !errors.Is(err, client.ErrNotFound) {
		t.Fatalf("commit with an invalid publish: got %v, want ErrNotFound", err)
	}
	if q := declare(t, ch, client.Queue{Name: "b", Passive: true}); q.Messages != 0 {
		t.Fatalf("a rejected transaction published %d messages", q.Messages)
	}
	tx = ch.Tx()
	tx.Publish("", "b", client.Message{Body: []byte("x")})
	tx.Ack(d)
	if routed := must[[]uint32](t)(tx.Commit(testContext(t))); len(routed) != 1 || routed[0] != 1 {
		t.Fatalf("got routed counts %v, want [1]", routed)
	}
	if q := declare(t, ch, client.Queue{Name: "a", Passive: true}); q.Messages != 0 {
		t.Fatalf("got queue state %+v, want the acked message removed", q)
	}
}

func TestQueueDeleteCancelsConsumer(t *testing.T) {
	node := start(t)
	_, ch := dial(t, node)
	_, other := dial(t, node)
	declare(t, ch, client.Queue{Name: "q", Durable: true})
	s := must[*client.Consumer](t)(ch.Consume(testContext(t), "q", client.ConsumeOptions{}))
	if _, err := other.DeleteQueue(testContext(t), "q", true, false); !errors.Is(err, client.ErrPreconditionFailed) {
		t.Fatalf("deleting a queue in use: got %v, want ErrPreconditionFailed", err)
	}
	must[uint64](t)(other.DeleteQueue(testContext(t), "q", false, false))
	select {
	case _, open := <-s.Deliveries():
		if open {
			t.Fatal("got a delivery from a deleted queue")
		}
	case <-testContext(t).Done():
		t.Fatal("the consumer was not cancelled")
	}
}

func TestRule01PublishesSurviveNewTermExactlyOnce(t *testing.T) {
	node := start(t)
	_, ch := dial(t, node)
	declare(t, ch, client.Queue{Name: "q", Durable: true})
	var confirms []*client.Confirm
	for i := range 1000 {
		if i == 500 {
			node.lead(true) // the same node leads in a new term
		}
		confirms = append(confirms, must[*client.Confirm](t)(ch.PublishAsync(testContext(t), "", "q", client.Message{Body: fmt.Append(nil, i)})))
	}
	for _, c := range confirms {
		must[client.Confirmation](t)(c.Wait(testContext(t)))
	}
	s := must[*client.Consumer](t)(ch.Consume(testContext(t), "q", client.ConsumeOptions{}))
	for i := range 1000 {
		if d := next(t, s); string(d.Body) != fmt.Sprint(i) {
			t.Fatalf("delivery %d is %q", i, d.Body)
		} else {
			ok(t, d.AckAsync())
		}
	}
	q := declare(t, ch, client.Queue{Name: "q", Passive: true})
	if q.Messages != 0 {
		t.Fatalf("the queue has %d duplicate messages", q.Messages)
	}
}

func TestRule11RedeliveriesAfterLeaderChangeAreMarked(t *testing.T) {
	node := start(t)
	_, ch := dial(t, node)
	declare(t, ch, client.Queue{Name: "q", Durable: true})
	publish(t, ch, "q", "a", "b")
	s := must[*client.Consumer](t)(ch.Consume(testContext(t), "q", client.ConsumeOptions{}))
	next(t, s)
	next(t, s)
	node.lead(true)
	for _, want := range []string{"a", "b"} {
		if d := next(t, s); string(d.Body) != want || !d.Redelivered {
			t.Fatalf("after the leader change: got %q, redelivered %v", d.Body, d.Redelivered)
		}
	}
	publish(t, ch, "q", "c")
	if d := next(t, s); string(d.Body) != "c" || d.Redelivered {
		t.Fatalf("got %q, redelivered %v; want c, false", d.Body, d.Redelivered)
	}
}

func BenchmarkPublishConsume(b *testing.B) {
	node := start(b)
	_, ch := dial(b, node)
	_, sink := dial(b, node)
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	declare(b, ch, client.Queue{Name: "q", Durable: true})
	s := must[*client.Consumer](b)(sink.Consume(ctx, "q", client.ConsumeOptions{}))
	body := make([]byte, 256)
	b.ResetTimer()
	go func() {
		for range b.N {
			if _, err := ch.PublishAsync(ctx, "", "q", client.Message{Body: body}); err != nil {
				return
			}
		}
	}()
	for range b.N {
		d := <-s.Deliveries()
		_ = d.AckAsync()
	}
}
