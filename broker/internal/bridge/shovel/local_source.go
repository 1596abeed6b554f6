package shovel

import (
	"context"
	"errors"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/format/spec"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

var errCancelled = errors.New("the broker cancelled the consumer, probably because its queue was deleted")

// localSource consumes from a queue of this cluster.
type localSource struct {
	localLink
	from   *spec.Source
	inbox  *inbox
	tag    string        // of the current consumer
	parked chan struct{} // capacity 1; signals that Writable has returned false
}

func openLocalSource(ctx context.Context, e localEnd, from *spec.Source, in *inbox) (source, error) {
	s := &localSource{from: from, inbox: in, parked: make(chan struct{}, 1)}
	if err := s.open(ctx, e, s, in.fail); err != nil {
		return nil, err
	}
	s.work.Go(s.resumeDeliveries)
	return s, nil
}

// Deliver implements broker.Receiver.
func (s *localSource) Deliver(d broker.Delivery) {
	m := d.Message
	next := &message{tag: d.Tag, repeated: m.Redelivered, deliveries: uint64(m.DeliveryCount),
		exchange: m.Exchange, routingKey: m.RoutingKey, properties: m.Properties, body: m.Body}
	if len(m.Body) > smallBody {
		next.stored = s.session.BodyReader(d)
	}
	s.inbox.put(next, 0)
}

// Writable implements broker.Receiver.
func (s *localSource) Writable() bool {
	room := s.inbox.hasRoom()
	if !room {
		signal(s.parked)
	}
	return room
}

// Full implements broker.Receiver. A poller waits for room itself.
func (s *localSource) Full() bool { return false }

// Cancelled implements broker.Receiver.
func (s *localSource) Cancelled(c broker.Cancellation) {
	switch c.Cause {
	case broker.AckTimeout:
		s.inbox.fail(errors.New("the queue's consumer timeout passed before the destination confirmed"))
	case broker.ReadRevoked:
		s.inbox.end(errors.New("the user may no longer read the queue"))
	default:
		s.inbox.end(errCancelled)
	}
}

func (s *localSource) resumeDeliveries() {
	for {
		select {
		case <-s.parked:
		case <-s.ended.Done():
			return
		}
		if !s.inbox.awaitRoom() {
			return
		}
		s.session.Drained()
	}
}

func (s *localSource) bind(ctx context.Context, queue, exchange, key string) error {
	return s.session.Bind(ctx, broker.Binding{Kind: fsm.ToQueue, Destination: queue, Source: exchange, Key: key})
}

func (s *localSource) inspect(queue string) (kind sourceKind, end, number uint64) {
	if end, number = s.session.StreamEnd(queue); number == 0 {
		return notStream, 0, 0
	}
	return isStream, end, number
}

func (s *localSource) consume(ctx context.Context, queue string, prefetch int, arguments amqp091.Table) error {
	c := broker.Consumer{Queue: queue, Tag: s.from.ConsumerTag, Arguments: arguments}
	if err := c.ReadArguments(s.session.Vhost.Name); err != nil {
		return err
	}
	s.channel.Qos(uint32(prefetch), false)
	return s.channel.Consume(ctx, c, func(tag string) { s.tag = tag })
}

func (s *localSource) cancel(ctx context.Context) error {
	defer s.inbox.pause()
	return s.channel.Cancel(ctx, s.tag)
}

func (s *localSource) get(ctx context.Context, queue string, _ int) (taken, left int, err error) {
	_, err = s.channel.Get(ctx, queue, false, func(d *broker.Delivery, ready uint64) {
		s.Deliver(*d)
		taken, left = 1, int(min(ready, maxGets))
	})
	return taken, left, err
}

// ack waits until the acknowledgements are committed, so that a failover repeats only the messages
// that are in flight.
func (s *localSource) ack(ctx context.Context, tags []uint64, dropped map[uint64]bool) error {
	var stored, undeliverable []broker.Range
	for _, tag := range tags {
		if dropped[tag] {
			undeliverable = appendTag(undeliverable, tag)
		} else {
			stored = appendTag(stored, tag)
		}
	}
	if err := s.settle(ctx, fsm.Acknowledge, stored); err != nil {
		return err
	}
	return s.settle(ctx, fsm.Undeliverable, undeliverable)
}

func appendTag(ranges []broker.Range, tag uint64) []broker.Range {
	if last := len(ranges) - 1; last >= 0 && ranges[last].To+1 == tag {
		ranges[last].To = tag
		return ranges
	}
	return append(ranges, broker.Range{From: tag, To: tag})
}

func (s *localSource) settle(ctx context.Context, kind fsm.SettleKind, ranges []broker.Range) error {
	if len(ranges) == 0 {
		return nil
	}
	done := make(chan fsm.Result, 1)
	s.channel.Settle(kind, ranges, func(r fsm.Result, _ []broker.Range) { done <- r })
	select {
	case r := <-done:
		// The inbox may hold the last copies of a deleted queue's messages, so forwarding continues.
		if r.Code != fsm.OK && r.Code != fsm.NotFound {
			return errors.New(r.Message)
		}
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
