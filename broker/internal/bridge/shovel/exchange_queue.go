package shovel

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/internal/format/spec"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// rebindAfter is how long a shovel from an exchange is idle before it binds its queue again.
const rebindAfter = 2 * time.Second

// exchangeQueue is the durable queue through which a shovel reads an exchange.
//
// The source generates its name, so the shovel's user needs only the usual permissions for "amq.gen-"
// queues. The shovel's position records the name and this cluster's ID. A cluster that is restored from
// a backup has another ID, and so neither consumes nor deletes the original's queue on a remote source.
type exchangeQueue struct {
	from  *spec.Source
	store positionStore
	log   *slog.Logger

	binding *binding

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
	if err := q.record(ctx, q.from); errors.Is(err, errStartOver) {
		q.store.load(identifyExchange(q.from))
		return 0, err
	} else if err != nil {
		return 0, err
	}
	q.recorded.Store(true)
	return ready, q.bind(ctx, s)
}

func (q *exchangeQueue) declare(ctx context.Context, s source) error {
	// Only a classic queue can have a generated name, whatever the vhost's default type is.
	arguments, _ := amqp091.AppendMap(nil, amqp091.Map{"x-queue-type": "classic",
		"x-internal-purpose": "shovel " + q.store.parameter.Name})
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

// bind is repeated while the shovel is idle, because an exchange that is deleted and declared again has
// lost its bindings.
func (q *exchangeQueue) bind(ctx context.Context, s source) error {
	return s.bind(ctx, q.name, q.from.Exchange, q.from.Key)
}

// record stores the queue's name for the shovel that reads from.
func (q *exchangeQueue) record(ctx context.Context, from *spec.Source) error {
	owner := q.store.watch.State().ClusterID()
	return q.store.save(ctx, position{Source: identifyExchange(from), Bound: q.name, Owner: owner})
}
