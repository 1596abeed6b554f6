package federation

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/bridge/shovel"
	"github.com/warrenmq/warren/broker/internal/format/spec"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

var errShared = errors.New("the upstream's queue has another consumer; check that no other site has the same " +
	"cluster name, and no other upstream the same broker")

// queueName returns the name of the queue that collects the exchange's messages. It is RabbitMQ's, so
// that either broker can take over the other's link.
func (l *link) queueName(upstreamVhost string) string {
	name := "federation: " + l.remote + " -> " + l.cluster
	if vhost := l.Parameter.Vhost.Name; vhost != upstreamVhost {
		name += ":" + vhost + ":" + l.local
	} else if l.local != l.remote {
		name += ":" + l.local
	}
	return shorten(name, fsm.MaxNameBytes-len(suffixA))
}

func (l *link) queueArguments() amqp091.Table {
	s := &l.settings
	arguments := amqp091.Map{purposeArgument: purpose, "x-queue-type": s.QueueType}
	if s.Expires > 0 {
		arguments["x-expires"] = s.Expires
	}
	if s.MessageTTL >= 0 {
		arguments["x-message-ttl"] = s.MessageTTL
	}
	if s.QueueType == "quorum" { // each reconnection counts as a delivery
		arguments[shovel.DeliveryLimitArgument] = shovel.NoDeliveryLimit
	}
	return encode(arguments)
}

func (l *link) attachExchange(ctx context.Context, c shovel.Control, u spec.URI) (*shovel.Attachment, error) {
	l.attached.Store(true)
	b := &binder{link: l, control: c, upstreamVhost: u.Vhost, local: u.Local, queue: l.queueName(u.Vhost)}
	if err := b.claim(ctx, l.takeOver.Swap(false)); err != nil {
		return nil, err
	}
	d, err := l.ensureQueue(ctx, c, amqp091.QueueDeclare{Queue: b.queue, Durable: true, Arguments: l.queueArguments()})
	if err != nil {
		return nil, err
	}
	if shovel.Refusal(d.refusal) == amqp091.PreconditionFailed {
		l.warning.Store(new("the upstream's queue keeps its arguments until it is deleted there: " + d.refusal.Error()))
	}
	if !b.local {
		if _, err := c.Do(ctx, &amqp091.QueueBind{Queue: b.queue, Exchange: b.marker()}); err != nil {
			return nil, fmt.Errorf("bind queue %q: %w", b.queue, err)
		}
	}
	// A new link must not join another of this cluster. Later, the consumer may be its own earlier one.
	q, err := inspect(ctx, c, b.queue, !l.established.Load())
	if err != nil {
		return nil, err
	}
	l.established.Store(true)
	// A backlog does not wait for many bindings, which follow then makes.
	if q.Ready == 0 || l.watch.State().ListBindingsFrom(l.Parameter.Vhost.Number, l.local).Len() <= bindingsPerCall {
		if err := b.rebuild(ctx); err != nil {
			return nil, fmt.Errorf("bind to exchange %q: %w", l.remote, err)
		}
	}
	return &shovel.Attachment{Queue: b.queue, Rewrite: l.hopRecorder(c.Cluster(), u), Follow: b.follow, Lossy: d.lossy}, nil
}

// hopRecorder returns the function that addresses messages to the local exchange. It repeats the check
// of hops, which an upstream without federation does not make.
func (l *link) hopRecorder(upstreamCluster string, u spec.URI) func(*shovel.Delivery) bool {
	hop := map[bool]amqp091.Table{}
	for _, redelivered := range []bool{false, true} {
		hop[redelivered] = encode(amqp091.Map{"uri": u.String(), exchangeKind: l.remote, "redelivered": redelivered,
			"cluster-name": upstreamCluster, "vhost": u.Vhost})
	}
	return func(d *shovel.Delivery) bool {
		if !fsm.MayFederate(d.Properties, l.settings.MaxHops, l.cluster, l.Parameter.Vhost.Name) {
			return false
		}
		field := appendEntries(nil, receivedFrom, hop[d.Redelivered], entries(d.Properties.Headers(), receivedFrom))
		d.Exchange, d.Properties = l.local, l.vouch(d.Properties.AppendWithField(nil, field))
		return true
	}
}

// inspect returns the counts of a queue. With alone, it fails unless its consumers are gone soon: a quorum
// queue counts one for a moment after its channel has closed.
func inspect(ctx context.Context, c shovel.Control, queue string, alone bool) (q broker.QueueState, err error) {
	if !soon(func() bool {
		q, err = c.Do(ctx, &amqp091.QueueDeclare{Queue: queue, Passive: true})
		return err != nil || !alone || q.Consumers == 0
	}) {
		err = errShared
	}
	return q, err
}

// soon reports whether a condition becomes true within about three seconds.
func soon(condition func() bool) bool {
	for deadline := time.Now().Add(3 * time.Second); !condition(); <-time.After(100 * time.Millisecond) {
		if time.Now().After(deadline) {
			return false
		}
	}
	return true
}
