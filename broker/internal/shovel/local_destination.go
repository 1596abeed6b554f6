package shovel

import (
	"context"
	"errors"
	"fmt"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/shovel/spec"
	"github.com/warrenmq/warren/fsm"
)

// commandBytes limits the messages of one command. It is below fsm.MaxInlineBody, so a message that
// needs an upload is alone.
const commandBytes = 512 << 10

// localDestination publishes in this cluster. Each send is one command, which never accepts a
// message after it has refused one.
type localDestination struct {
	localLink
	broker *broker.Broker
	to     *spec.Destination
}

func openLocalDestination(ctx context.Context, b *broker.Broker, u spec.URI, name string,
	to *spec.Destination) (destination, error) {
	d := &localDestination{broker: b, to: to}
	return d, d.open(ctx, b, u, name, noDeliveries{}, func(error) {})
}

func (d *localDestination) blocked() bool { return d.broker.Blocked() }

func (d *localDestination) send(ctx context.Context, batch []*message) error {
	batch = batch[:prefixLength(batch, commandBytes)]
	if unreserve := batch[0].unreserve; unreserve != nil {
		defer unreserve() // even after a refusal, so that the destination's consumers can make room
	}
	list := make([]broker.Publication, len(batch))
	for i, m := range batch {
		list[i] = broker.Publication{Exchange: m.exchange, RoutingKey: m.routingKey, Properties: m.properties,
			Body: m.body}
		if err := d.check(&list[i]); err != nil {
			return err
		}
	}
	if err := d.session.Upload(ctx, &list[0]); err != nil {
		return err
	}
	publish := d.publish
	if d.to.StreamCursor != "" {
		publish = d.copy
	} else if d.to.KeepRoute {
		publish = d.enqueue
	}
	switch err := publish(ctx, batch, list); {
	case hasCode(err, fsm.QueueFull):
		return errRefused
	case hasCode(err, fsm.ContentTooLarge):
		return unacceptable(err)
	default:
		return err
	}
}

// check refuses what the protocol front ends refuse.
func (d *localDestination) check(p *broker.Publication) error {
	if !fsm.ValidExpiration(p.Properties) {
		return unacceptable(errors.New("its expiration is invalid"))
	}
	if r := fsm.CheckProperties(p.Properties); r.Code != fsm.OK {
		return unacceptable(errors.New(r.Message))
	}
	if d.to.KeepRoute {
		return nil
	}
	if e, found := d.session.FindExchange(p.Exchange); found && e.Internal {
		return fmt.Errorf("exchange %q is internal", p.Exchange)
	}
	return nil
}

func (d *localDestination) enqueue(ctx context.Context, batch []*message, list []broker.Publication) error {
	n, err := d.session.Enqueue(ctx, d.to.Queue, list)
	for _, m := range batch[:n] {
		m.confirmed = true
	}
	return err
}

// copied returns the offset of dest-stream-cursor, or 0 if that cursor does not exist.
func (d *localDestination) copied(ctx context.Context) (uint64, error) {
	if r := fsm.CheckCursorName(d.to.StreamCursor); r.Code != fsm.OK {
		return 0, fatalError{errors.New("dest-stream-cursor: " + r.Message)}
	}
	cursors, err := d.session.Cursors(ctx, d.to.Queue)
	for _, c := range cursors {
		if c.Name == d.to.StreamCursor {
			return c.Offset, nil
		}
	}
	return 0, err
}

// copy fails with errStartOver if the cursor is not where the batch continues, as after an earlier
// copy whose result was lost.
func (d *localDestination) copy(ctx context.Context, batch []*message, list []broker.Publication) error {
	c := broker.StreamCopy{Cursor: d.to.StreamCursor, From: batch[0].after}
	for _, m := range batch {
		c.Offsets = append(c.Offsets, m.offset)
	}
	n, err := d.session.CopyToStream(ctx, d.to.Queue, list, c)
	for _, m := range batch[:n] {
		m.confirmed = true
	}
	if hasCode(err, fsm.ResourceLocked) {
		return errStartOver
	}
	return err
}

// publish uses a transaction, so that a full queue leaves no copies in other queues for the retry
// to duplicate.
func (d *localDestination) publish(ctx context.Context, batch []*message, list []broker.Publication) error {
	operations := make([]broker.Operation, len(list))
	for i := range list {
		operations[i].Publication = list[i]
	}
	r, err := d.channel.Commit(ctx, operations)
	if err != nil {
		return err
	}
	for i, part := range r.Parts {
		switch {
		case part.Code != fsm.OK:
			err = &broker.Error{Code: part.Code, Message: part.Message}
		case part.Routed == 0 && d.to.Queue != "":
			err = fmt.Errorf("queue %q: %w", d.to.Queue, errNoQueue)
		default:
			batch[i].confirmed = true
		}
	}
	return err
}
