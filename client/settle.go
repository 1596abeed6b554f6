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
	settleUnseen // a requeue that uses no attempt
	settleKinds
)

// settlement is a batch of settlements of one kind that accumulates while the writer goroutine is
// busy or the session is suspended. The deliveries in a batch are sent in the same frames.
type settlement struct {
	ch     *Channel
	how    int
	tags   []uint64
	sent   bool // the batch has been on a network connection
	frames int  // frames awaiting a response

	// Once settled is closed, these fields are constant and need no lock.
	err      error            // applies to all deliveries
	lost     map[uint64]error // by tag; the deliveries that a reconnection has lost
	unknown  []native.Range   // delivery tags that the broker no longer knew; all others were settled
	settled  chan struct{}    // closed once the batch has been answered or has failed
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

// fail records that a reconnection has lost one of the batch's deliveries.
func (s *settlement) fail(tag uint64) {
	if s.lost == nil {
		s.lost = map[uint64]error{}
	}
	if s.lost[tag] = ErrStaleDelivery; s.sent {
		s.lost[tag] = errInterrupted
	}
}

var errInterrupted = fmt.Errorf("%w: the connection was lost before the broker's response", ErrOutcomeUnknown)

// Ack acknowledges the delivery and waits until the cluster has committed the acknowledgement.
// After a nil error, the message will not be delivered again.
//
// During a leader change, Ack waits for the new leader. It returns [ErrStaleDelivery] if the
// connection has lost the delivery; see [Loss]. It returns [ErrOutcomeUnknown] if that happened
// after the acknowledgement was sent, or if the connection has had no leader for 10 s. It returns
// [ErrPreconditionFailed] if the delivery was already settled or its consumer timeout expired. If
// ctx ends first, Ack returns the context's error, but the acknowledgement is still sent.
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

// Release returns a message that the application has not begun to process. Unlike [Delivery.Nack],
// it uses no attempt and starts no retry delay. Cancel the consumer first, or it receives the message
// again. Release blocks and fails like [Delivery.Ack].
func (d *Delivery) Release(ctx context.Context) error { return d.settle(ctx, settleUnseen) }

// Reject removes the message from its queue. The message is dead-lettered if the queue has a
// dead-letter exchange, and discarded otherwise. Reject blocks and fails like [Delivery.Ack].
func (d *Delivery) Reject(ctx context.Context) error { return d.settle(ctx, settleReject) }

// AckAsync acknowledges the delivery without waiting for the broker. The only errors are
// [ErrStaleDelivery] and [ErrClosed]. If the connection loses the delivery before the
// acknowledgement is committed, the message is delivered again.
func (d *Delivery) AckAsync() error {
	_, err := d.enqueue(settleAck)
	if errors.Is(err, ErrOutcomeUnknown) { // it waits for the reconnection
		return nil
	}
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
// already requested an ack or nack. Either way it waits until the broker answers or the settlement
// fails.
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
		if err := s.lost[d.DeliveryTag]; err != nil {
			return d.relevant(err)
		}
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

// release returns a delivery that the application has not received. The result is nil if the broker
// requeues the message anyway.
func (d *Delivery) release() *settlement {
	ch := d.ch
	ch.conn.mu.Lock()
	defer ch.conn.mu.Unlock()
	if !ch.closed {
		s, _ := d.enqueueLocked(settleUnseen)
		return s
	}
	if d.epoch >= ch.since { // so that closeFrame does not list it
		ch.held.remove(d.DeliveryTag)
	}
	return nil
}

// isValid reports whether the delivery can be settled, now or once the session has resumed. The
// caller holds the connection's mu.
func (d *Delivery) isValid() bool {
	if l := d.ch.conn.link; l != nil && l.epoch == d.epoch {
		return true
	}
	return d.epoch >= d.ch.since && d.ch.held.find(d.DeliveryTag) != nil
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
	if !d.isValid() {
		return nil, ErrStaleDelivery
	}
	s := d.ch.batches[how]
	if s == nil {
		s = &settlement{ch: d.ch, how: how, settled: make(chan struct{})}
		d.ch.batches[how] = s
	}
	s.tags = append(s.tags, d.DeliveryTag)
	if how == settleRequeue || how == settleUnseen {
		d.ch.noteStreamRequeue(d.DeliveryTag)
	}
	if !d.ch.isDirty {
		d.ch.isDirty = true
		c.dirty = append(c.dirty, d.ch)
		if l := c.liveLink(); l != nil { // even if it is not ready: deliveries arrive while state is being restored
			l.signal()
		}
	}
	if c.session.overdue {
		return nil, c.overdueError()
	}
	if d.handled {
		d.settlement = s
	}
	return s, nil
}

// collectSettlements moves the channels' batches to c.unsent. The caller holds mu.
func (c *Connection) collectSettlements() {
	for _, ch := range c.dirty {
		ch.isDirty = false
		for how, s := range ch.batches {
			if s != nil {
				ch.batches[how], c.unsent = nil, append(c.unsent, s)
			}
		}
	}
	c.dirty = c.dirty[:0]
}

// takeAcks appends the frames of all pending acks and nacks to b. The writer goroutine calls it
// with mu held.
func (c *Connection) takeAcks(l *link, b []byte) []byte {
	if c.liveLink() != l {
		return b
	}
	c.collectSettlements()
	for _, s := range c.unsent {
		s.sent = true
		for part := range slices.Chunk(rangesOf(s.tags), native.MaxRanges) {
			head := s.ch.head(c.nextRID())
			c.settling[head.RID] = s
			s.frames++
			switch nack := (native.Nack{Head: head, Ranges: part, Requeue: s.how != settleReject}); s.how {
			case settleAck:
				b = native.AppendAck(b, &native.Ack{Head: head, Ranges: part})
			case settleUnseen:
				b = native.Append(b, &native.UnseenNack{Nack: nack, Unseen: true})
			default:
				b = native.AppendNack(b, &nack)
			}
		}
	}
	clear(c.unsent)
	c.unsent = c.unsent[:0]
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
	err := replyError(&r.Reply)
	if retryable(r.Code) && r.Code != native.Overloaded {
		return err // forces a reconnection, after which the batch is resent
	}
	delete(c.settling, r.RID)
	c.pub.wakeWaiters()
	if len(r.Unknown) > 0 && r.Code == native.PreconditionFailed { // the error applies only to the unknown tags
		err = nil
	}
	if s.finished { // other goroutines read it without the lock
		return nil
	}
	s.unknown = append(s.unknown, r.Unknown...)
	s.done(err)
	if s.finished {
		s.ch.held.remove(s.tags...)
	}
	return nil
}

var errTimedOut = fmt.Errorf("%w: a delivery was not settled within the consumer timeout", ErrCancelled)

// handleExpired forgets the deliveries that have timed out.
func (c *Connection) handleExpired(f *native.Expired) {
	c.mu.Lock()
	defer c.mu.Unlock()
	ch := c.channels[f.Channel]
	for i := 0; ch != nil && i < len(f.Ranges); i++ {
		tags := ch.held.within(f.Ranges[i])
		for _, tag := range tags {
			ch.held.find(tag).job.lose(errTimedOut)
		}
		ch.held.remove(tags...)
	}
}

// failSettlements makes the callers stop waiting for the settlements of a suspended session, which
// are still sent if it resumes. The caller holds mu.
func (c *Connection) failSettlements(err error) {
	c.collectSettlements()
	for i, s := range c.unsent {
		c.unsent[i] = &settlement{ch: s.ch, how: s.how, tags: s.tags, sent: s.sent, settled: make(chan struct{})}
		s.done(err)
	}
	c.pub.wakeWaiters()
}

// endSettlements fails the settlements of a connection that will not reconnect.
func (c *Connection) endSettlements() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.endOutage()
	c.failSettlements(fmt.Errorf("%w: %w", ErrOutcomeUnknown, c.closedError()))
}
