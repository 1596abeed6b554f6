package client

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/protocol/native"
)

// After a reconnection, deliveries can arrive while the client is still restoring its consumers.
// Acknowledging them must work, or they would occupy the consumer's prefetch forever.
func TestAckDuringRestore(t *testing.T) {
	ctx, f, _, ch := setup(t, 3)
	s, err := ch.Consume(ctx, "q", ConsumeOptions{})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := ch.Publish(ctx, "", "q", Message{Body: []byte("a")}); err != nil {
		t.Fatal(err)
	}
	first := <-s.Deliveries()
	f.mu.Lock()
	f.consumeWaits = true
	f.mu.Unlock()
	f.lead(1)
	again := <-s.Deliveries()
	if err := first.Ack(ctx); !errors.Is(err, ErrStaleDelivery) {
		t.Fatalf("ack of a delivery over the lost connection: %v", err)
	}
	if !again.Redelivered {
		t.Fatal("the second delivery is not marked as redelivered")
	}
	if err := again.Ack(ctx); err != nil {
		t.Fatalf("ack of a delivery that came before its consumer was confirmed: %v", err)
	}
	if _, err := ch.Publish(ctx, "", "q", Message{Body: []byte("b")}); err != nil {
		t.Fatal(err)
	}
}

// A transaction that is committed while the client restores its state after a reconnection must be
// sent once that is complete.
func TestTransactionWaitsForRestore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, _, committed, s := commitEarly(t)
		if err := (<-s.Deliveries()).Ack(ctx); err != nil { // this ack makes the fake broker confirm the consumer
			t.Fatal(err)
		}
		if err := <-committed; err != nil {
			t.Fatal(err)
		}
	})
}

// A transaction with acknowledgements must not be sent after a reconnection, when its delivery tags
// would refer to other messages.
func TestTransactionStaysOnItsLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, f, committed, s := commitEarly(t)
		f.dropAll()
		if err := <-committed; !errors.Is(err, ErrStaleDelivery) {
			t.Fatal(err)
		}
		synctest.Wait() // let the client discard the stale deliveries
		if err := (<-s.Deliveries()).Ack(ctx); err != nil {
			t.Fatal(err)
		}
		if _, err := s.ch.Publish(ctx, "", "q", Message{}); err != nil || f.txs != 0 {
			t.Fatal(err, f.txs)
		}
	})
}

// commitEarly commits a transaction while the client restores its state after a reconnection. The
// transaction acknowledges the first of two deliveries, and restoring completes when the caller
// acknowledges the second.
func commitEarly(t *testing.T) (context.Context, *fake, <-chan error, *Consumer) {
	ctx, f, _, ch := setup(t, 0)
	s, err := ch.Consume(ctx, "q", ConsumeOptions{})
	if err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if _, err := ch.Publish(ctx, "", "q", Message{}); err != nil {
			t.Fatal(err)
		}
		<-s.Deliveries()
	}
	f.mu.Lock()
	f.consumeWaits = true
	f.mu.Unlock()
	f.dropAll()
	tx := ch.Tx()
	tx.Ack(<-s.Deliveries())
	committed := make(chan error, 1)
	go func() { _, err := tx.Commit(ctx); committed <- err }()
	synctest.Wait()
	return ctx, f, committed, s
}

// If the broker refuses to restore a consumer, the client must retry on the same network
// connection, because each reconnection would redeliver the other consumers' unacknowledged
// messages.
func TestRejectedConsumerIsRetriedOnSameLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, f, c, ch := setup(t, 0)
		if _, err := ch.DeclareQueue(ctx, Queue{Name: "alone"}); err != nil {
			t.Fatal(err)
		}
		alone, err := ch.Consume(ctx, "alone", ConsumeOptions{Exclusive: true})
		if err != nil {
			t.Fatal(err)
		}
		s, err := ch.Consume(ctx, "q", ConsumeOptions{})
		if err != nil {
			t.Fatal(err)
		}
		f.fill("q", 1)
		f.mu.Lock()
		f.deny["alone"] = native.AccessRefused
		f.mu.Unlock()
		f.dropAll()
		d := <-s.Deliveries()
		time.Sleep(lockRetryPeriod / 2)
		if err := d.Ack(ctx); err != nil {
			t.Error(err)
		}
		f.mu.Lock()
		delete(f.deny, "alone")
		f.mu.Unlock()
		if _, err := ch.Publish(ctx, "", "alone", Message{}); err != nil {
			t.Fatal(err)
		}
		if d := <-alone.Deliveries(); d == nil || c.epoch != 2 {
			t.Error(d, alone.Err(), c.epoch)
		}
	})
}
