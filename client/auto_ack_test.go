package client

import (
	"context"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
)

// However an AutoAck consumer ends, the deliveries that the application has not received must
// return to the queue.
func TestAutoAckRequeuesUnreceivedDeliveries(t *testing.T) {
	for name, end := range map[string]func(*Consumer, context.Context) error{
		"cancel":                         (*Consumer).Cancel,
		"cancel with an expired context": func(s *Consumer, _ context.Context) error { _ = s.Cancel(cancelledContext()); return nil },
		"channel":                        func(s *Consumer, ctx context.Context) error { return s.ch.Close(ctx) },
		"connection":                     func(s *Consumer, ctx context.Context) error { return s.ch.conn.Close(ctx) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, f, _, ch := setup(t, 0)
				f.fill("q", 10)
				s, err := ch.Consume(ctx, "q", ConsumeOptions{AutoAck: true})
				if err != nil {
					t.Fatal(err)
				}
				for range 3 {
					<-s.Deliveries()
				}
				if err := end(s, ctx); err != nil {
					t.Fatal(err)
				}
				if d, open := <-s.Deliveries(); open {
					t.Fatalf("got delivery %q after the consumer ended", d.Body)
				}
				synctest.Wait()
				f.mu.Lock()
				defer f.mu.Unlock()
				var left []string
				for _, d := range f.queues["q"] {
					left = append(left, string(d.Body))
				}
				slices.Sort(left) // the fake broker does not preserve order on requeue
				if !slices.Equal(left, []string{"3", "4", "5", "6", "7", "8", "9"}) {
					t.Errorf("queue holds %q, want 3 to 9", left)
				}
			})
		})
	}
}

// Deliveries that were buffered when the network connection was lost must reach the application
// exactly once.
func TestAutoAckResumesAfterReconnect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const count = 100
		ctx, f, _, ch := setup(t, 0)
		f.fill("q", count)
		s, err := ch.Consume(ctx, "q", ConsumeOptions{AutoAck: true})
		if err != nil {
			t.Fatal(err)
		}
		for i := range count {
			if i%20 == 10 {
				synctest.Wait() // let the acknowledgements arrive
				f.dropAll()
				synctest.Wait() // wait until the client has noticed the disconnection
			}
			if d := <-s.Deliveries(); string(d.Body) != strconv.Itoa(i) {
				t.Fatalf("delivery %d is %q", i, d.Body)
			}
		}
	})
}

// Code that acknowledges a delivery should not need to know whether it was auto-acknowledged.
func TestAcknowledgingAnAutoAckDeliveryDoesNothing(t *testing.T) {
	ctx, f, _, ch := setup(t, 1)
	f.fill("q", 2)
	got, err := ch.Get(ctx, "q", true)
	if err != nil {
		t.Fatal(err)
	}
	s, err := ch.Consume(ctx, "q", ConsumeOptions{AutoAck: true})
	if err != nil {
		t.Fatal(err)
	}
	for _, d := range []*Delivery{got, <-s.Deliveries()} {
		if err := d.Ack(ctx); err != nil {
			t.Error(err)
		}
		tx := ch.Tx()
		tx.Ack(d)
		if len(tx.ops) > 0 {
			t.Error("the transaction acknowledges an auto-acknowledged delivery")
		}
	}
}
