package simulation

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/history"
	"github.com/warrenmq/warren/client"
)

// Churn starts a client that exercises queue lifecycles until the publishing phase ends. On each of
// a series of connections it purges and deletes a queue, and may abandon an exclusive and an
// auto-delete queue. None of its queues may exist at the end of the run.
func (w *Workload) Churn(name string, r *rand.Rand) {
	w.publishers.Go(func() {
		for generation := 1; w.producing.Err() == nil; generation++ {
			a := w.connect(w.producing, fmt.Sprintf("%s-%d", name, generation), r)
			if a == nil {
				return
			}
			if err := w.checkEmptying(a, a.name+"-plain"); err != nil && w.waiting.Err() == nil {
				w.history.Violation("%s: %v", a.name, err)
			}
			abandoned := 0
			if r.IntN(2) == 0 {
				abandoned = w.abandonQueues(a)
			}
			w.history.Emptied(abandoned)
			if r.IntN(2) == 0 {
				w.cluster.Net.Reset(a.name)
			}
			_ = a.conn.Close(w.waiting)
			pause(w.producing, time.Duration(r.IntN(500))*time.Millisecond)
		}
	})
}

// checkEmptying publishes to a queue, purges or recreates it, and checks that it is empty. Each
// step is confirmed before the next.
func (w *Workload) checkEmptying(a *agent, queue string) error {
	ctx := w.waiting
	declare := func() error {
		s, err := a.ch.DeclareQueue(ctx, client.Queue{Name: queue, Durable: true})
		if err == nil && s.Messages > 0 {
			err = fmt.Errorf("a new queue has %d messages", s.Messages)
		}
		return err
	}
	if err := declare(); err != nil {
		return fmt.Errorf("declare: %w", err)
	}
	published := uint64(1 + a.rand.IntN(5))
	for range published {
		c, err := a.ch.Publish(ctx, "", queue, client.Message{Body: history.Body(a.rand, queue)})
		if err != nil || c.Routed != 1 {
			return fmt.Errorf("publish: routed to %d queues, %w", c.Routed, err)
		}
	}
	deleteQueue := func() (uint64, error) { return a.ch.DeleteQueue(ctx, queue, false, false) }
	if a.rand.IntN(2) == 0 {
		if err := removes(published, func() (uint64, error) { return a.ch.Purge(ctx, queue) }); err != nil {
			return fmt.Errorf("purge: %w", err)
		}
	} else {
		if err := removes(published, deleteQueue); err != nil {
			return fmt.Errorf("delete: %w", err)
		}
		if err := declare(); err != nil {
			return fmt.Errorf("declare again: %w", err)
		}
	}
	if d, err := a.ch.Get(ctx, queue, false); err != nil || d != nil {
		return fmt.Errorf("get from an emptied queue: %v, %w", d, err)
	}
	if err := removes(0, deleteQueue); err != nil {
		return fmt.Errorf("delete: %w", err)
	}
	return nil
}

// removes runs a request that must report a number of messages, even if the client has resent it.
func removes(want uint64, request func() (uint64, error)) error {
	got, err := request()
	if err == nil && got != want {
		return fmt.Errorf("removed %d messages, want %d", got, want)
	}
	for wasNotResent(err) {
		_, err = request()
	}
	return err
}

// wasNotResent reports whether the client gave up a request because the feature level had no guards.
// No simulated client changes another's objects, so a changed target is a violation.
func wasNotResent(err error) bool {
	return errors.Is(err, client.ErrOutcomeUnknown) && !strings.Contains(err.Error(), "TARGET_CHANGED")
}

// abandonQueues creates an exclusive queue and an auto-delete queue with a consumer. The broker
// must delete both when the connection ends. It returns how many it created.
func (w *Workload) abandonQueues(a *agent) (left int) {
	ctx := w.waiting
	exclusive, auto := a.name+"-exclusive", a.name+"-auto"
	if _, err := a.ch.DeclareQueue(ctx, client.Queue{Name: exclusive, Exclusive: true}); err == nil {
		left++
		_, _ = a.ch.Publish(ctx, "", exclusive, client.Message{Body: history.Body(a.rand, exclusive)})
	}
	if _, err := a.ch.DeclareQueue(ctx, client.Queue{Name: auto, Durable: true, AutoDelete: true}); err != nil {
		return left
	}
	consumer, err := a.ch.Consume(ctx, auto, client.ConsumeOptions{})
	if err != nil { // an auto-delete queue that never had a consumer is not deleted
		_ = removes(0, func() (uint64, error) { return a.ch.DeleteQueue(ctx, auto, false, false) })
		return left
	}
	_, _ = a.ch.Publish(ctx, "", auto, client.Message{Body: history.Body(a.rand, auto)})
	within, cancel := context.WithTimeout(ctx, time.Duration(a.rand.IntN(1000))*time.Millisecond)
	defer cancel()
	select {
	case d, ok := <-consumer.Deliveries():
		if ok && a.rand.IntN(2) == 0 {
			_ = d.Ack(within)
		}
	case <-within.Done():
	}
	return left + 1
}

// unplanned returns those names that do not belong to a queue declared at the start of the run.
func (w *Workload) unplanned(names []string) []string {
	return slices.DeleteFunc(names, func(n string) bool {
		return slices.ContainsFunc(w.plans, func(p plan) bool { return p.name == n })
	})
}
