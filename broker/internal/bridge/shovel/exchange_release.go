package shovel

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/warrenmq/warren/broker/internal/format/spec"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// release decides what becomes of an exchangeQueue whose job has ended.
type release struct {
	*exchangeQueue
	config   *Config
	inactive bool // shovels are held or disabled
	finished bool // the shovel has moved all the messages that were asked for
}

// releaseQueue passes the queue of a job that has ended to the shovel's next job, or removes it. It
// returns a sentence about a queue that may remain, or "".
func (r *Runner) releaseQueue(j *job, finished bool) (leftover string) {
	q := j.queue
	if q == nil || q.name == "" || r.config.Broker.WatchParameters() != j.watch {
		return ""
	}
	current, next := q.successor()
	if next != nil && identifyExchange(next) == identifyExchange(q.from) {
		return ""
	}
	_ = r.admission.starts.wait(context.Background(), j.parameter.Vhost.Number)
	ctx, cancel := context.WithTimeout(context.Background(), drainTimeout)
	defer cancel()
	err := (&release{q, &r.config, j.held || r.config.Disabled, finished}).run(ctx, &current, next)
	if err == nil {
		return ""
	}
	q.log.Warn("the queue of a shovel may remain at its source; move its messages and delete it", "queue", q.name,
		"source", q.from.URIs[0].String(), "reason", err)
	r.leftovers.add(&j.parameter, q.name)
	return fmt.Sprintf("its queue %q may remain at the source: %v", q.name, err)
}

// successor returns the shovel's current definition. next is nil unless that can take the queue over,
// because it reads an exchange of the same vhost.
func (q *exchangeQueue) successor() (current fsm.ShovelInfo, next *spec.Source) {
	p := q.store.parameter
	current, _ = q.store.watch.State().Shovel(p.Vhost.Number, p.Name)
	definition, err := spec.Parse(current.Value)
	if err != nil || definition.Source.Exchange == "" || !slices.Equal(places(&definition.Source), places(q.from)) ||
		q.store.load(identifyExchange(q.from)).Bound != q.name {
		return current, nil
	}
	return current, &definition.Source
}

// run adds the binding of next, which may be nil, before it removes the old one, so that a message that
// matches both is not missed. The position names next last: a queue is never adopted with a stale binding.
func (r *release) run(ctx context.Context, current *fsm.ShovelInfo, next *spec.Source) error {
	adopted := next != nil && !r.inactive && r.bindNext(ctx, current, next) == nil
	c, u, err := openFirst(r.from.URIs, func(u spec.URI) (Control, error) {
		if u.Local { // the queue is the shovel's own, and the URI's user may be gone
			u = spec.URI{Local: true, Vhost: u.Vhost}
		} else if r.inactive {
			return nil, errors.New("shovels are held or disabled")
		}
		return r.open(ctx, u, func(spec.URI) error { return nil })
	})
	if _, exists := r.store.watch.State().Vhost(u.Vhost); err != nil && u.Local && !exists {
		return nil
	}
	if err == nil {
		defer c.close(ctx)
		_, err = c.Do(ctx, &amqp091.QueueUnbind{Queue: r.name, Exchange: r.from.Exchange, RoutingKey: r.from.Key})
	}
	switch {
	case err != nil && Refusal(err) != amqp091.NotFound:
		return fmt.Errorf("it is still bound, and keeps filling: %w", err)
	case adopted:
		return r.record(ctx, next)
	}
	return r.remove(ctx, c)
}

// bindNext uses the login of next, whose permissions decide what the queue may collect.
func (r *release) bindNext(ctx context.Context, current *fsm.ShovelInfo, next *spec.Source) error {
	c, _, err := openFirst(next.URIs, func(u spec.URI) (Control, error) {
		return r.open(ctx, u, func(u spec.URI) error { return checkTie(r.store.watch, &current.ParameterInfo, u) })
	})
	if err != nil {
		return err
	}
	defer c.close(ctx)
	_, err = c.Do(ctx, &amqp091.QueueBind{Queue: r.name, Exchange: next.Exchange, RoutingKey: next.Key})
	return err
}

func (r *release) open(ctx context.Context, u spec.URI, checkTie func(spec.URI) error) (Control, error) {
	return openControl(ctx, r.config, localEnd{r.config.Broker, u, connectionName(r.store.parameter, "topology"), checkTie})
}

// remove deletes the unbound queue, unless it has messages that were asked for.
func (r *release) remove(ctx context.Context, c Control) error {
	state, err := c.Do(ctx, &amqp091.QueueDeclare{Queue: r.name, Passive: true})
	switch {
	case Refusal(err) == amqp091.NotFound && saysNoQueue(RefusalText(err)):
		return nil
	case err != nil:
		return err
	case !r.finished && state.Ready > 0:
		return fmt.Errorf("it receives no more messages, and holds %d", state.Ready)
	}
	_, err = c.Do(ctx, &amqp091.QueueDelete{Queue: r.name, IfUnused: true, IfEmpty: !r.finished})
	return err
}
