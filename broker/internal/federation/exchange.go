package federation

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/warrenmq/warren/broker/internal/shovel"
	"github.com/warrenmq/warren/broker/internal/shovel/spec"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

const (
	removalTimeout = 10 * time.Second
	// A quorum queue counts a consumer for a moment after its channel has closed.
	consumerChecks, consumerRecheck = 30, 100 * time.Millisecond
)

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
		arguments["x-delivery-limit"] = int64(-1)
	}
	return encode(arguments)
}

func (l *link) attachExchange(ctx context.Context, c shovel.Control, u spec.URI) (*shovel.Attachment, error) {
	l.attached.Store(true)
	b := &binder{link: l, control: c, upstreamVhost: u.Vhost, queue: l.queueName(u.Vhost)}
	refusal, err := ensureQueue(ctx, c, &amqp091.QueueDeclare{Queue: b.queue, Durable: true, Arguments: l.queueArguments()})
	if err != nil {
		return nil, err
	}
	if l.warning.Store(nil); shovel.Refusal(refusal) == amqp091.PreconditionFailed {
		l.warning.Store(new("the upstream's queue keeps its arguments until it is deleted there: " + refusal.Error()))
	}
	if err := b.rebuild(ctx); err != nil {
		return nil, fmt.Errorf("bind to exchange %q: %w", l.remote, err)
	}
	return &shovel.Attachment{Queue: b.queue, Rewrite: l.hopRecorder(c.Cluster(), u), Follow: b.follow}, nil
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

// Detach implements shovel.Driver.
func (l *link) Detach(c shovel.Control, u spec.URI) {
	if l.attached.Store(false); l.removed.Load() {
		ctx, cancel := context.WithTimeout(context.Background(), removalTimeout)
		defer cancel()
		if err := removeQueue(ctx, c, l.queueName(u.Vhost)); err != nil {
			l.reportLeftover(l, err.Error())
		}
	}
}

// removeQueue stops a queue from collecting, and deletes it unless it has messages. It does not use
// if-unused and if-empty, which quorum queues refuse.
func removeQueue(ctx context.Context, c shovel.Control, name string) error {
	inspect := &amqp091.QueueDeclare{Queue: name, Passive: true}
	for n := 1; ; n++ {
		if q, err := c.Do(ctx, inspect); err != nil {
			return err
		} else if q.Consumers == 0 {
			break
		} else if n == consumerChecks {
			return errors.New("it has another consumer")
		}
		<-time.After(consumerRecheck)
	}
	q, err := c.Do(ctx, &amqp091.ExchangeDelete{Exchange: name + suffixA, NoWait: true},
		&amqp091.ExchangeDelete{Exchange: name + suffixB, NoWait: true}, inspect)
	if err != nil {
		return err
	} else if q.Ready > 0 {
		return fmt.Errorf("it holds %d messages, and receives no more", q.Ready)
	}
	_, err = c.Do(ctx, &amqp091.QueueDelete{Queue: name})
	return err
}
