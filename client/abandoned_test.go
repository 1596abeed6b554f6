package client_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/client"
)

// A cancel request can be stuck behind the channel's blocked publishes while the broker keeps
// delivering. The client must not requeue those deliveries in a loop, which would exhaust the
// queue's delivery limit.
func TestTimedOutCancelDoesNotExhaustTheDeliveryLimit(t *testing.T) {
	simulate(t, func(s *simulated) {
		s.declare("limited", map[string]any{"x-delivery-limit": int64(5)})
		s.send("limited", "m")
		consumer, err := s.ch.Consume(s.ctx, "limited", client.ConsumeOptions{})
		s.check(err)
		d := <-consumer.Deliveries()
		s.cluster.Net.Late("client", time.Second) // the publish arrives after the alarm
		confirm, err := s.ch.PublishAsync(s.ctx, "", "nowhere", client.Message{AllowUnroutable: true})
		s.check(err)
		s.memoryUsed.Store(2 * maxMemory)
		synctest.Wait()
		ctx, cancel := context.WithTimeout(s.ctx, 5*time.Second)
		defer cancel()
		if consumer.Cancel(ctx) == nil {
			s.Fatal("the cancellation should wait behind the publish")
		}
		s.check(d.Nack(s.ctx, true))
		time.Sleep(20 * time.Second)

		s.memoryUsed.Store(0)
		_, err = confirm.Wait(s.ctx)
		s.check(err)
		time.Sleep(5 * time.Second)
		s.expectReady("limited", "m")
	})
}
