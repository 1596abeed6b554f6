package client

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/warrenmq/warren/protocol/native"
)

// The ways to settle a delivery. They index Channel.batches.
const (
	settleAck = iota
	settleRequeue
	settleReject
)

// settlement is a batch of acks, of requeues or of rejects that accumulates while the writer
// goroutine is busy. The deliveries in a batch are sent in the same frames and share one outcome.
type settlement struct {
	tags     []uint64
	frames   int // frames awaiting a response
	err      error
	unknown  []native.Range // delivery tags that the broker no longer knew; all others were settled
	settled  chan struct{}  // closed once the batch has been answered or has failed
	finished bool
}

func (s *settlement) done(err error) {
	if s.finished {
		return
	}
	s.frames--
	if err != nil {
		s.err = err
	}
	if s.frames <= 0 || err != nil {
		s.finished = true
		close(s.settled)
	}
}

// Ack acknowledges the delivery and waits until the cluster has committed the acknowledgement.
// After a nil error, the message will not be delivered again.
//
// Ack does not wait for a reconnection. It returns [ErrStaleDelivery] if the network connection
// that carried the delivery is gone, and [ErrOutcomeUnknown] if it is lost before the response
// arrives. It returns [ErrPreconditionFailed] if the delivery was already settled or its consumer
// timeout expired. If ctx ends first, Ack returns the context's error, but the acknowledgement is
// still sent.
//
// For a delivery that was acknowledged automatically, Ack and the other settling methods do nothing
// and return nil. For one from a stream without a cursor, a lost network connection is not an error,
// because the message is not delivered again.
func (d *Delivery) Ack(ctx context.Context) error { return d.settle(ctx, settleAck) }

// Nack returns the message to its queue for redelivery if requeue is true. Otherwise it is the same
// as [Delivery.Reject]. It blocks and fails like [Delivery.Ack].
func (d *Delivery) Nack(ctx context.Context, requeue bool) error {
	if requeue {
		return d.settle(ctx, settleRequeue)
	}
	return d.settle(ctx, settleReject)
}

// Reject removes the message from its queue. The message is dead-lettered if the queue has a
// dead-letter exchange, and discarded otherwise. Reject blocks and fails like [Delivery.Ack].
func (d *Delivery) Reject(ctx context.Context) error { return d.settle(ctx, settleReject) }

// AckAsync acknowledges the delivery without waiting for the broker. The only errors are
// [ErrStaleDelivery] and [ErrClosed]. If the network connection is lost before the acknowledgement
// is committed, the message is delivered again.
func (d *Delivery) AckAsync() error {
	_, err := d.enqueue(settleAck)
	return d.relevant(err)
}

// relevant returns the error of a settlement, or nil if the settlement would only have returned
// credit to a network connection that is gone.
func (d *Delivery) relevant(err error) error {
	if d.once && (errors.Is(err, ErrStaleDelivery) || errors.Is(err, ErrOutcomeUnknown)) {
		return nil
	}
	return err
}

func (d *Delivery) settle(ctx context.Context, how int) error {
	s, err := d.enqueue(how)
	if err != nil || s == nil {
		return d.relevant(err)
	}
	return d.await(ctx, s)
}

// settleOnce acks or requeues a delivery on behalf of Channel.Handle, unless the handler has
// already requested an ack or nack. Either way it waits until the broker answers or the network
// connection ends.
func (d *Delivery) settleOnce(how int) error {
	d.ch.conn.mu.Lock()
	s := d.settlement
	d.ch.conn.mu.Unlock()
	if s != nil {
		return d.await(context.Background(), s)
	}
	return d.settle(context.Background(), how)
}

func (d *Delivery) await(ctx context.Context, s *settlement) error {
	select {
	case <-s.settled:
		if s.err == nil && slices.ContainsFunc(s.unknown, func(r native.Range) bool { return r.From <= d.DeliveryTag && d.DeliveryTag <= r.To }) {
			return fmt.Errorf("%w: delivery %d was already settled, or its consumer timed out", ErrPreconditionFailed, d.DeliveryTag)
		}
		return d.relevant(s.err)
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (d *Delivery) enqueue(how int) (*settlement, error) {
	if d.auto {
		return nil, nil
	}
	d.ch.conn.mu.Lock()
	defer d.ch.conn.mu.Unlock()
	if d.ch.closed {
		return nil, ErrClosed
	}
	return d.enqueueLocked(how)
}

// acknowledgeTaken acknowledges a delivery that the application has received from an AutoAck
// consumer. It also works while the channel is closing, because the close frame is sent only after
// the consumers have ended.
func (d *Delivery) acknowledgeTaken() {
	d.ch.conn.mu.Lock()
	defer d.ch.conn.mu.Unlock()
	_, _ = d.enqueueLocked(settleAck)
}

// enqueueLocked adds the delivery to its channel's pending batch of acks, requeues or rejects, as
// selected by how, and wakes the writer goroutine. The caller holds the connection's mu.
func (d *Delivery) enqueueLocked(how int) (*settlement, error) {
	c := d.ch.conn
	d.decided = true
	if c.closed {
		return nil, c.closedError()
	}
	l := c.link // use c.link even if it is not ready: deliveries can arrive while state is being restored
	if l == nil || l.epoch != d.epoch {
		return nil, ErrStaleDelivery
	}
	s := d.ch.batches[how]
	if s == nil {
		s = &settlement{settled: make(chan struct{})}
		d.ch.batches[how] = s
	}
	s.tags = append(s.tags, d.DeliveryTag)
	if d.handled {
		d.settlement = s
	}
	if !d.ch.isDirty {
		d.ch.isDirty = true
		c.dirty = append(c.dirty, d.ch)
		l.signal()
	}
	return s, nil
}

// takeAcks appends the frames of all pending acks and nacks to b. The writer goroutine calls it
// with mu held.
func (c *Connection) takeAcks(l *link, b []byte) []byte {
	if c.link != l {
		return b
	}
	for _, ch := range c.dirty {
		ch.isDirty = false
		for how, s := range ch.batches {
			if s == nil {
				continue
			}
			ch.batches[how] = nil
			ranges := rangesOf(s.tags)
			for part := range slices.Chunk(ranges, native.MaxRanges) {
				head := ch.head(c.nextRID())
				c.settling[head.RID] = s
				s.frames++
				if how == settleAck {
					b = native.AppendAck(b, &native.Ack{Head: head, Ranges: part})
				} else {
					b = native.AppendNack(b, &native.Nack{Head: head, Ranges: part, Requeue: how == settleRequeue})
				}
			}
		}
	}
	c.dirty = c.dirty[:0]
	return b
}

func rangesOf(tags []uint64) []native.Range {
	slices.Sort(tags)
	var out []native.Range
	for _, t := range tags {
		if n := len(out); n > 0 && t <= out[n-1].To+1 {
			out[n-1].To = t
		} else {
			out = append(out, native.Range{From: t, To: t})
		}
	}
	return out
}

func (c *Connection) handleSettleReply(r *native.SettleOK) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := c.settling[r.RID]
	if s == nil {
		return nil
	}
	delete(c.settling, r.RID)
	c.pub.wakeWaiters()
	err := replyError(&r.Reply)
	if len(r.Unknown) > 0 && r.Code == native.PreconditionFailed { // the error applies only to the unknown tags
		err = nil
	}
	if !s.finished { // once the batch has finished, other goroutines read it without the lock
		s.unknown = append(s.unknown, r.Unknown...)
	}
	s.done(err)
	if retryable(r.Code) && r.Code != native.Overloaded {
		return replyError(&r.Reply)
	}
	return nil
}

// dropSettlements fails the acks and nacks that were unsent when the network connection ended. The
// caller holds the connection's mu.
func (ch *Channel) dropSettlements() {
	ch.isDirty = false
	for how, s := range ch.batches {
		if s != nil {
			ch.batches[how] = nil
			s.done(ErrStaleDelivery)
		}
	}
}
