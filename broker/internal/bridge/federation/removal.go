package federation

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/internal/bridge/shovel"
	"github.com/warrenmq/warren/broker/internal/format/spec"
	"github.com/warrenmq/warren/protocol/amqp091"
)

const removalTimeout = 10 * time.Second

// Detach implements shovel.Driver. A removed link removes its queue, unless another link leads to the
// same site, as when an upstream is renamed.
func (l *link) Detach(c shovel.Control, u spec.URI) {
	l.attached.Store(false)
	l.memory.resize(0)
	others, owner := l.removed.Load(), l.owner.Swap(false)
	anyOther := func(test func(*site) bool) bool {
		return slices.ContainsFunc(*others, func(other *link) bool { return test(other.site.Load()) })
	}
	switch {
	case others == nil || !l.established.Load():
	case !owner:
		l.reportLeftover(l, "the queue may belong to another site")
	case !soon(func() bool { return !anyOther(func(at *site) bool { return at == nil }) }):
		l.reportLeftover(l, "another upstream, which has not connected yet, may be the same broker")
	case anyOther(func(at *site) bool { return *at == *l.site.Load() }):
		l.reportLeftover(l, "another upstream has the same cluster name, and probably uses it")
	default:
		if err := removeQueue(c, l.queueName(u.Vhost)); err != nil {
			l.reportLeftover(l, err.Error())
		}
	}
}

// removeQueue stops a queue from collecting, and deletes it unless it has messages. It does not use
// if-unused and if-empty, which quorum queues refuse.
func removeQueue(c shovel.Control, name string) error {
	ctx, cancel := context.WithTimeout(context.Background(), removalTimeout)
	defer cancel()
	if _, err := inspect(ctx, c, name, true); err != nil {
		return err
	}
	q, err := c.Do(ctx, &amqp091.ExchangeDelete{Exchange: name + suffixA, NoWait: true},
		&amqp091.ExchangeDelete{Exchange: name + suffixB, NoWait: true}, &amqp091.QueueDeclare{Queue: name, Passive: true})
	if err != nil {
		return err
	} else if q.Ready > 0 {
		return fmt.Errorf("it holds %d messages, and receives no more", q.Ready)
	}
	_, err = c.Do(ctx, &amqp091.QueueDelete{Queue: name})
	return err
}
