package chaos

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/cmd/internal/host/poll"
	"github.com/warrenmq/warren/cmd/internal/tools/chaos/clients"
)

// leftoverQueues lists temporary queues that may still exist, because a request sent on a lost
// connection may or may not take effect.
type leftoverQueues struct {
	mu    sync.Mutex // guards names
	names []string
}

func (d *leftoverQueues) add(name string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.names = append(d.names, name)
}

func (d *leftoverQueues) all() []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Clone(d.names)
}

// churn repeatedly creates and deletes queues: one that it exercises and deletes explicitly, and
// others that the broker deletes with their connection. None of them may exist at the end of the
// run.
func (a *agent) churn() {
	for generation := 1; a.publishing.Err() == nil; generation++ {
		name := fmt.Sprintf("%s-%d", a.name, generation)
		s, err := a.protocol.Open(a.publishing, name, nil)
		if err != nil {
			return // the publishing phase is over
		}
		queue := name + "-own"
		if done, err := a.exerciseQueue(s, queue); err != nil {
			a.history.Violation("%s: %v", name, err)
		} else if !done {
			a.leftovers.add(queue)
		}
		declared := 0
		if a.rand.IntN(2) == 0 {
			declared = a.declareTemporaryQueues(s, name)
		}
		a.history.Emptied(declared)
		a.disconnect(s)
		poll.Sleep(a.publishing, a.randomDuration(0, 500*time.Millisecond))
	}
}

// step is one operation on a queue. Its do function returns false if the outcome is unknown.
type step struct {
	name string
	do   func() (bool, error)
}

// exerciseQueue publishes to a queue, both directly and through a temporarily bound exchange. It
// then purges or recreates the queue, and finally deletes it. Each step must be known to have taken
// effect before the next starts, and each declare checks the message count. exerciseQueue returns
// false if the outcome of a step is unknown.
func (a *agent) exerciseQueue(s clients.Session, queue string) (bool, error) {
	ctx, exchange, key := a.waiting, queue, "a.b" // exchanges and queues have separate namespaces
	kind := []string{"fanout", "direct", "topic"}[a.rand.IntN(3)]
	want := 0
	declare := step{"declare", func() (bool, error) {
		messages, done, err := s.DeclareQueue(ctx, clients.Queue{Name: queue})
		if done && messages != want {
			err = fmt.Errorf("got %d messages, want %d", messages, want)
		}
		return done, err
	}}
	remove := step{"delete", func() (bool, error) { want = 0; return s.DeleteQueue(ctx, queue) }}
	publish := func(p clients.Publish, routed int) step {
		return step{"publish to", func() (bool, error) {
			want += routed
			p.Body = []byte(queue)
			pending, ok := s.Publish(ctx, p)
			if !ok {
				return false, nil
			}
			outcome, err := pending.Wait(ctx)
			if outcome == clients.Confirmed {
				a.confirmed.Add(1)
			}
			return outcome == clients.Confirmed, err
		}}
	}
	steps := []step{declare}
	for range 1 + a.rand.IntN(5) {
		steps = append(steps, publish(clients.Publish{Key: queue}, 1))
	}
	viaExchange := clients.Publish{Exchange: exchange, Key: key}
	steps = append(steps,
		step{"declare an exchange for", func() (bool, error) { return s.DeclareExchange(ctx, exchange, kind, nil) }},
		publish(viaExchange, 0),
		step{"bind", func() (bool, error) { return s.Bind(ctx, exchange, queue, key) }},
		publish(viaExchange, 1),
		step{"unbind", func() (bool, error) { return s.Unbind(ctx, exchange, queue, key) }},
		publish(viaExchange, 0), declare,
		step{"delete the exchange of", func() (bool, error) { return s.DeleteExchange(ctx, exchange) }})
	if a.rand.IntN(2) == 0 {
		steps = append(steps, step{"purge", func() (bool, error) { want = 0; return s.Purge(ctx, queue) }})
	} else {
		steps = append(steps, remove)
	}
	steps = append(steps, declare, step{"get from", func() (bool, error) {
		d, err := s.Get(ctx, queue)
		if d != nil {
			err = fmt.Errorf("the emptied queue delivered %.50q", d.Body)
		}
		return err == nil, err
	}}, remove)
	for _, next := range steps {
		done, err := next.do()
		if err != nil && ctx.Err() == nil {
			return false, fmt.Errorf("%s queue %s: %w", next.name, queue, err)
		}
		if !done {
			return false, nil
		}
	}
	return true, nil
}

// declareTemporaryQueues declares an exclusive queue and an auto-delete queue with a consumer. The
// broker must delete both when the connection closes. It returns the number of queues declared.
func (a *agent) declareTemporaryQueues(s clients.Session, name string) (declared int) {
	for _, q := range []clients.Queue{{Name: name + "-exclusive", Exclusive: true}, {Name: name + "-auto", AutoDelete: true}} {
		_, done, err := s.DeclareQueue(a.waiting, q)
		a.reportUnexpected("declaring queue "+q.Name, err)
		if done {
			_, _ = s.Publish(a.waiting, clients.Publish{Key: q.Name, Body: []byte(q.Name)})
			declared++
		}
		if q.AutoDelete {
			c, err := s.Consume(a.waiting, q.Name, 1)
			a.reportUnexpected("consuming from queue "+q.Name, err)
			if c == nil { // an auto-delete queue that never had a consumer is not deleted
				a.leftovers.add(q.Name)
			}
		}
	}
	return declared
}

// awaitTemporaryQueuesDeleted deletes the temporary queues that clients may have left behind, and
// waits until only the queues declared at the start of the run remain.
func (r *run) awaitTemporaryQueuesDeleted(ctx context.Context) error {
	s, err := r.openSession(ctx, "clear")
	if err != nil {
		return err
	}
	defer s.Close(ctx)
	known := queueNames(r.queues, func(queueSpec) bool { return true })
	for _, l := range r.streams {
		known = append(known, l.name)
	}
	return await(ctx, drainTimeout, "temporary queues to be deleted", func(ctx context.Context) error {
		for _, q := range r.leftovers.all() {
			_, err := s.DeleteQueue(ctx, q)
			if _, other := s.DeleteExchange(ctx, q); err != nil || other != nil {
				return errors.Join(err, other)
			}
		}
		names, err := r.cluster.queues(ctx)
		if err == nil {
			names = slices.DeleteFunc(names, func(name string) bool { return slices.Contains(known, name) })
		}
		if err == nil && len(names) > 0 {
			err = fmt.Errorf("unexpected queues: %q", names)
		}
		return err
	})
}
