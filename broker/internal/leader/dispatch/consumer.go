package dispatch

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/internal/limit/connio"
	"github.com/warrenmq/warren/fsm"
)

// Sink receives a consumer's deliveries. Its methods are called with the dispatcher's lock held, so
// they must not block or call the Dispatcher.
type Sink interface {
	// Writable reports whether the consumer's connection can take another delivery. The window's
	// lock is held. After it has returned false, call Window.Unpark to resume.
	Writable() bool
	// Deliver receives a message, and must not retain m itself. The window's lock is held. age is
	// the time since Env.Began at or shortly before the delivery.
	Deliver(m *fsm.Message, age time.Duration)
	// QueueDeleted reports that the queue was deleted, which ends the consumer. The window's lock
	// is not held.
	QueueDeleted()
}

// Consumer is one subscription to a queue. Set its exported fields, add it to a Window, and then
// pass it to Dispatcher.Join.
type Consumer struct {
	Sink       Sink
	Dispatcher *Dispatcher
	Reader     *StreamReader // nil unless the queue is a stream; set by JoinStream or ResumeReader
	AutoAck    bool          // the dispatcher acknowledges each delivery itself
	// RemoteAck, with AutoAck, leaves the acknowledgement to the caller, which settles each delivery
	// like any other. The deliveries still use no credit.
	RemoteAck bool
	// Unlimited, with AutoAck, continues the deliveries while the window's limit is reached.
	Unlimited bool
	// Owner, unless nil, is charged with a large message from the time it is read.
	Owner *connio.Owner
	// Skipped, unless nil, receives a stream reader's next sequence after it has skipped messages. It
	// is called in order with Sink.Deliver, at most once a second, and must not block.
	Skipped func(next uint64)
	// Activity, unless nil, learns whether the consumer is its queue's single active one: when it
	// joins, and at each change. It is called in order with Sink.Deliver, and must not block.
	Activity func(active bool)
	// AwaitRecord, unless nil, makes Join wait for a further command before the first delivery.
	AwaitRecord func(context.Context) error
	// StreamUnacked, unless nil, counts the unacknowledged deliveries from streams of all consumers
	// that share it. Their readers pause at MaxStreamUnacked.
	StreamUnacked *atomic.Int64
	Exclusive     bool
	Priority      int64
	Prefetch      uint32      // limit on unacknowledged deliveries; 0 for none
	Link          *LinkCredit // replaces Prefetch unless it is nil

	// The window's lock guards these fields, but parked may be read without it.
	window    *Window
	unacked   uint32
	cancelled bool
	share     *creditShare // nil unless the queue has a length limit and claims messages for this consumer
	parked    atomic.Bool  // the consumer could not take a message, and is skipped until unpark is called
	listed    bool         // the consumer is in window.parked

	block *consumerBlock // nil unless the consumer has joined; written under the dispatcher's lock too
}

// Unacked returns the number of deliveries that use the consumer's credit. The caller holds the
// window's lock.
func (c *Consumer) Unacked() uint32 { return c.unacked }

// SetPrefetch changes the limit of a consumer that has one, to another that is not 0. The caller
// holds the window's lock, and releases it with UnlockAndClaim.
func (c *Consumer) SetPrefetch(limit uint32) {
	if s := c.share; s != nil {
		s.prefetch += int64(limit) - int64(c.Prefetch)
		c.window.updateShare(c.Dispatcher, s)
	}
	c.Prefetch = limit
	c.unpark()
}

// deliver passes a message to the sink. It returns false if the consumer was cancelled, or another
// queue has used the window's credit, or the queue was paused since the consumer was picked. The
// caller holds the dispatcher's lock.
//
// With ackFirst, the acknowledgement for an auto-ack consumer is submitted before the delivery, so
// it precedes in the log anything that the client publishes in response. A queue that deduplicates
// against its contents would otherwise drop a message that the client has just consumed and sent
// again.
func (c *Consumer) deliver(m *fsm.Message, age time.Duration, ackFirst bool) bool {
	c.window.mu.Lock()
	defer c.window.mu.Unlock()
	if c.cancelled || !c.hasCredit() || c.Dispatcher.paused.Load() {
		return false
	}
	c.UseCredit()
	if l := c.Link; l != nil {
		c.updateLink(l.limit, l.delivered+1)
	}
	if d := c.Dispatcher; ackFirst && c.acksItself() {
		d.Settle(d.env.System, fsm.Acknowledge, nil, m.Sequence)
		d.autoAcked = d.env.System.Position()
	}
	c.Sink.Deliver(m, age)
	return true
}

// ready reports whether the consumer can take a message now. If it cannot, it is marked as parked,
// so that later calls return false without locking until unpark is called.
func (c *Consumer) ready() bool {
	if c.parked.Load() || c.Dispatcher.suspended.Load() > 0 {
		return false
	}
	w := c.window
	w.mu.Lock()
	defer w.mu.Unlock()
	if !c.cancelled && c.hasCredit() && c.Sink.Writable() {
		return true
	}
	c.parked.Store(true)
	c.block.countUnparked(-1)
	w.noteParked(c)
	return false
}

// hasCredit reports whether the prefetch counts and the link credit allow another delivery. An
// auto-ack consumer has no prefetch count, but still waits while the window's limit is reached. The
// caller holds the window's lock.
func (c *Consumer) hasCredit() bool {
	w := c.window
	return (c.AutoAck || c.Prefetch == 0 || c.unacked < c.Prefetch) &&
		(w.limit == 0 || uint32(w.used) < w.limit || c.Unlimited) && c.Link.allows()
}

// credit returns how many more messages the consumer could take now, up to maxMarked.
func (c *Consumer) credit() int {
	w := c.window
	w.mu.Lock()
	defer w.mu.Unlock()
	if c.cancelled || c.parked.Load() || !c.hasCredit() {
		return 0
	}
	n := int64(maxMarked)
	if c.Link != nil {
		n = min(n, c.Link.left())
	}
	if c.Prefetch > 0 && !c.AutoAck {
		n = min(n, int64(c.Prefetch-c.unacked))
	}
	if w.limit > 0 && !c.AutoAck {
		n = min(n, int64(w.limit)-int64(w.used))
	}
	return int(n)
}

// unpark makes the dispatcher consider the consumer again. The caller holds the window's lock.
func (c *Consumer) unpark() {
	if c.parked.Load() {
		c.parked.Store(false)
		c.block.countUnparked(1)
	}
	if c.Reader != nil {
		c.Reader.wake()
	} else {
		c.Dispatcher.Wake()
	}
}

// acksItself reports whether the dispatcher acknowledges the consumer's deliveries.
func (c *Consumer) acksItself() bool { return c.AutoAck && !c.RemoteAck }

// isRemoved reports whether Window.Remove was called for the consumer.
func (c *Consumer) isRemoved() bool {
	c.window.mu.Lock()
	defer c.window.mu.Unlock()
	return c.cancelled
}

// UseCredit takes the prefetch credit for one delivery. An auto-ack consumer uses none. The caller
// holds the window's lock.
func (c *Consumer) UseCredit() {
	c.countStreamUnacked(1)
	if c.AutoAck {
		return
	}
	c.unacked++
	c.window.used++
	c.addCredit(-1)
}

func (c *Consumer) countStreamUnacked(n int) {
	if c.StreamUnacked != nil {
		c.StreamUnacked.Add(int64(n))
	}
}

// ReleaseCredit returns the credit for one delivery. If the window's shared limit had been reached,
// deliveries to its other consumers resume too. It does nothing for an auto-ack consumer. The
// caller holds the window's lock.
func (c *Consumer) ReleaseCredit() {
	if c.AutoAck {
		return
	}
	w := c.window
	c.unacked--
	w.used--
	c.addCredit(1)
	c.unpark()
	if w.limit > 0 && uint32(w.used) == w.limit-1 {
		w.Unpark()
	}
}

// idle reports whether the consumer has no unacknowledged deliveries. An auto-ack consumer is always
// idle, because its client has nothing to settle.
func (c *Consumer) idle() bool {
	c.window.mu.Lock()
	defer c.window.mu.Unlock()
	return c.unacked == 0
}

// releaseCredit returns the credit for one delivery to each element of consumers. The caller may
// hold the dispatcher's mu, but no window's lock.
func releaseCredit(consumers []*Consumer) {
	for _, c := range consumers {
		c.window.mu.Lock()
		c.ReleaseCredit()
		c.window.mu.Unlock()
	}
}
