package shovel

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"

	"github.com/warrenmq/warren/broker/internal/format/spec"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// exchangeQueue is the durable queue through which a shovel reads an exchange.
//
// The source generates its name, so the shovel's user needs only the usual permissions for "amq.gen-"
// queues. The shovel's position records the name and this cluster's ID. A cluster that is restored from
// a backup has another ID, and so neither consumes nor deletes the original's queue on a remote source.
type exchangeQueue struct {
	from  *spec.Source
	store positionStore
	log   *slog.Logger

	name     string      // "" until the queue is declared
	foreign  string      // a stored name that belongs to another cluster
	recorded atomic.Bool // the position has held name
}

// identifyExchange is identify for a shovel that reads an exchange.
func identifyExchange(from *spec.Source) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %q", places(from), from.Exchange, from.Key))
	return fmt.Sprintf("%x", sum[:8])
}

// load reads the stored name. The shovel's previous job must have ended.
func (q *exchangeQueue) load() {
	p := q.store.load(identifyExchange(q.from))
	if p.Owner != q.store.watch.State().ClusterID() && slices.ContainsFunc(q.from.URIs, isRemote) {
		q.foreign = p.Bound
		return
	}
	q.name = p.Bound
	q.recorded.Store(q.name != "")
}

func isRemote(u spec.URI) bool { return !u.Local }

// forgotten reports whether the position is gone, because the shovel was deleted and perhaps set again.
// q may be nil. Safe for concurrent use.
func (q *exchangeQueue) forgotten() bool {
	return q != nil && q.recorded.Load() && q.store.watch.ShovelPosition(q.store.parameter) == ""
}

// ensure declares the queue unless it exists, binds it, and returns the number of its ready messages.
// The name is committed first, so that no message can enter a queue that a new leader does not know.
func (q *exchangeQueue) ensure(ctx context.Context, s source) (ready uint64, err error) {
	if q.store.watch.State().FeatureLevel() < fsm.LevelStreams { // positions begin there
		return 0, fmt.Errorf("src-exchange needs feature level %d", fsm.LevelStreams)
	}
	if q.name != "" {
		ready, err = s.count(ctx, q.name)
	}
	if q.name == "" || errors.Is(err, errNoQueue) && !errors.Is(err, errUnavailable) {
		err = q.declare(ctx, s)
	} else if err != nil {
		err = fmt.Errorf("queue %q: %w", q.name, err)
	}
	if err != nil {
		return 0, err
	}
	p := position{Source: identifyExchange(q.from), Bound: q.name, Owner: q.store.watch.State().ClusterID()}
	if err := q.store.save(ctx, p); errors.Is(err, errStartOver) {
		q.store.load(p.Source)
		return 0, err
	} else if err != nil {
		return 0, err
	}
	q.recorded.Store(true)
	return ready, s.bind(ctx, q.name, q.from.Exchange, q.from.Key)
}

func (q *exchangeQueue) declare(ctx context.Context, s source) error {
	// Only a classic queue can have a generated name, whatever the vhost's default type is.
	arguments, _ := amqp091.AppendMap(nil, amqp091.Map{"x-queue-type": "classic", "x-internal-purpose": "shovel"})
	name, err := s.declare(ctx, "", arguments)
	switch {
	case err != nil:
		return err
	case q.name != "":
		q.log.Warn("shovel replaced the queue for its exchange, which the source no longer has", "queue", name,
			"previous", q.name)
	case q.foreign != "":
		q.log.Warn("shovel declared a new queue for its exchange, because the stored one belongs to another cluster; "+
			"if that cluster is gone, move the previous queue's messages and delete it", "queue", name, "previous", q.foreign)
	}
	q.name = name
	return nil
}

// needed reports whether the shovel, as it is defined now, reads the queue.
func (q *exchangeQueue) needed() bool {
	p := q.store.parameter
	current, ok := q.store.watch.State().Shovel(p.Vhost.Number, p.Name)
	if !ok || q.store.load(identifyExchange(q.from)).Bound != q.name {
		return false
	}
	definition, err := spec.Parse(current.Value)
	return err != nil || identifyExchange(&definition.Source) == identifyExchange(q.from)
}

// remove stops the queue from collecting, and deletes it unless it has messages that are wanted.
func (q *exchangeQueue) remove(ctx context.Context, c Control, wanted bool) error {
	_, err := c.Do(ctx, &amqp091.QueueUnbind{Queue: q.name, Exchange: q.from.Exchange, RoutingKey: q.from.Key})
	if err != nil && Refusal(err) != amqp091.NotFound {
		return err
	}
	state, err := c.Do(ctx, &amqp091.QueueDeclare{Queue: q.name, Passive: true})
	switch {
	case Refusal(err) == amqp091.NotFound && saysNoQueue(RefusalText(err)):
		return nil
	case err != nil:
		return err
	case wanted && state.Ready > 0:
		return fmt.Errorf("it holds %d messages, and receives no more", state.Ready)
	}
	_, err = c.Do(ctx, &amqp091.QueueDelete{Queue: q.name, IfUnused: true, IfEmpty: wanted})
	return err
}

// releaseQueue removes the queue of a job that has ended, unless its shovel still needs that. It returns
// a sentence about a queue that may remain, or "". A finished shovel has moved all that was asked for.
func (r *Runner) releaseQueue(j *job, finished bool) (leftover string) {
	q := j.queue
	if q == nil || q.name == "" || r.config.Broker.WatchParameters() != j.watch || q.needed() {
		return ""
	}
	_ = r.admission.starts.wait(context.Background(), j.parameter.Vhost.Number)
	ctx, cancel := context.WithTimeout(context.Background(), drainTimeout)
	defer cancel()
	name := connectionName(&j.parameter, "topology")
	c, u, err := openFirst(q.from.URIs, func(u spec.URI) (Control, error) {
		if u.Local { // the queue is the shovel's own, and the URI's user may be gone
			u = spec.URI{Local: true, Vhost: u.Vhost}
		} else if j.held || r.config.Disabled {
			return nil, errors.New("shovels are held or disabled")
		}
		return openControl(ctx, &r.config, localEnd{r.config.Broker, u, name, func(spec.URI) error { return nil }})
	})
	if err == nil {
		err = q.remove(ctx, c, !finished)
		_ = c.close(ctx)
	} else if _, exists := j.watch.State().Vhost(u.Vhost); u.Local && !exists {
		return ""
	}
	if err == nil {
		return ""
	}
	q.log.Warn("the queue of a shovel may remain at its source; move its messages and delete it", "queue", q.name,
		"source", u.String(), "reason", err)
	return fmt.Sprintf("its queue %q may remain at the source: %v", q.name, err)
}
