package holder

import (
	"maps"
	"slices"

	"github.com/warrenmq/warren/broker/internal/internode/link"
	"github.com/warrenmq/warren/fsm"
)

// consumer is a subscription that the leader has started. Guarded by the session's mu.
type consumer struct {
	link.Subscription
	credit *linkCredit // nil without EnableCredit

	// requeued holds the messages that a consumer with a cursor has requeued and not received again.
	// The log does not record them, so a new leader would let the cursor pass them.
	requeued map[uint64]struct{}
}

// received records a delivery. c may be nil.
func (c *consumer) received(sequence uint64) {
	if c.readsStream() {
		c.Stream.Next = max(c.Stream.Next, sequence+1)
		delete(c.requeued, sequence)
	}
}

// skippedTo records that the consumer wants no undelivered message below a sequence. c may be nil.
func (c *consumer) skippedTo(next uint64) {
	if c.readsStream() {
		c.Stream.Next = max(c.Stream.Next, next)
	}
}

// readsStream reports whether the consumer's queue is a stream. c may be nil.
func (c *consumer) readsStream() bool { return c != nil && c.Stream != nil }

// settled records how a delivery was settled. c may be nil.
func (c *consumer) settled(kind fsm.SettleKind, sequence uint64) {
	switch {
	case !c.readsStream() || c.Stream.Cursor == "":
	case !kind.Requeues():
		delete(c.requeued, sequence)
	case c.requeued == nil:
		c.requeued = map[uint64]struct{}{sequence: {}}
	default:
		c.requeued[sequence] = struct{}{}
	}
}

// state describes the consumer for a report.
func (c *consumer) state() link.Subscription {
	s := c.Subscription
	if l := c.credit; l != nil {
		s.Limit, s.Delivered, l.told = l.limit, l.delivered, l.limit
	}
	if s.Stream != nil {
		s.Stream = new(*s.Stream)
		s.Stream.Requeued = slices.Sorted(maps.Keys(c.requeued))
	}
	return s
}

// ActivityWatcher is a receiver that learns whether a consumer with link credit is the single active
// one of its queue. A new leader repeats the current state. The member of a stream's group only learns
// when to start reading, and when to stop and call ReleaseGroup.
type ActivityWatcher interface {
	Activity(channel uint32, consumerTag string, active bool)
}

// reportActivity handles the event link.Activity. The caller holds the session's mu.
func (ch *Channel) reportActivity(e *link.Event) {
	w, ok := ch.session.receiver.(ActivityWatcher)
	if c := ch.consumers.Get(e.Number); ok && c != nil && !ch.closed {
		if e.On && c.readsStream() { // until ReleaseGroup
			c.Stream.Member.Active = true
		}
		w.Activity(ch.number, c.Consumer.Tag, e.On)
	}
}
