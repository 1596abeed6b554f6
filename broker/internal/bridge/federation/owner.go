package federation

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/warrenmq/warren/broker/internal/bridge/shovel"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// Two sites with one cluster name would share a queue, and replace each other's bindings. A link
// therefore records its cluster's ID on the upstream, as the alternate-exchange of a marker exchange.
// Brokers refuse a declaration with another value, so only one cluster can declare the marker. It is
// bound to the queue, and so is deleted with it. A link within one cluster has none, because a backup
// or definitions carry both of its ends to the next cluster.

var errForeign = errors.New("the upstream's queue belongs to another site with the same cluster name; rename this " +
	"cluster or, if it replaces that site, run warren federation restart --take-over ID")

func (b *binder) marker() string { return shorten(b.queue+" owner", fsm.MaxNameBytes) }

// mark declares the marker. It returns errForeign if that names another cluster.
func (b *binder) mark(ctx context.Context) error {
	if b.local {
		b.link.owner.Store(true)
		return nil
	}
	const argument = "alternate-exchange"
	owner := "federation: cluster " + b.link.watch.State().ClusterID() // the login may write to such names
	_, err := b.control.Do(ctx, &amqp091.ExchangeDeclare{Exchange: b.marker(), Type: "fanout", Durable: true,
		AutoDelete: true, Internal: true, Arguments: encode(amqp091.Map{purposeArgument: purpose, argument: owner})})
	if differs, _ := difference(err); differs == argument {
		err = errForeign
	}
	b.link.owner.Store(err == nil)
	if err != nil && !errors.Is(err, errForeign) {
		return fmt.Errorf("declare exchange %q: %w", b.marker(), err)
	}
	return err
}

// claim is mark for a new connection. It also refuses a queue that is fed by exchanges but has no marker,
// as those of RabbitMQ's links are. With takeOver, it refuses only a queue that has a consumer.
func (b *binder) claim(ctx context.Context, takeOver bool) error {
	if b.local {
		return b.mark(ctx)
	}
	_, err := inspect(ctx, b.control, b.queue, takeOver)
	hasQueue := err == nil
	if !hasQueue && shovel.Refusal(err) != amqp091.NotFound {
		return err
	}
	marked, err := b.exists(ctx, b.marker())
	switch {
	case err != nil:
	case takeOver:
		_, err = b.control.Do(ctx, &amqp091.ExchangeDelete{Exchange: b.marker()})
	case hasQueue && !marked:
		hasA, errA := b.exists(ctx, b.queue+suffixA)
		hasB, errB := b.exists(ctx, b.queue+suffixB)
		if err = cmp.Or(errA, errB); hasA || hasB {
			err = errForeign
		}
	}
	if err != nil {
		return err
	}
	return b.mark(ctx)
}
