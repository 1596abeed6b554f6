package fsm

import (
	"slices"

	"github.com/warrenmq/warren/fsm/internal/msgstore"
	"github.com/warrenmq/warren/fsm/internal/rules/removal"
	"github.com/warrenmq/warren/fsm/internal/tables/dedup"
)

// checkDuplicate reports whether w has already seen a message with these properties, and counts the
// duplicate if so. A nil window reports no duplicates. q is nil if w belongs to an exchange.
func (s *state) checkDuplicate(w *dedup.Window, q *queue, properties []byte) bool {
	if !w.Has(properties, s.clock) {
		return false
	}
	s.counters.deduplicated++
	s.countRemoved(q, 1, removal.Duplicate)
	s.dedup.CountDuplicate(w)
	s.steps.outcome(MessageDuplicate, "an earlier message had the same deduplication header", q)
	return true
}

// filterDuplicates returns the queues that have not seen the message, and records it in those that
// will accept it. refused is true if any of them is full.
func (s *state) filterDuplicates(queues []*queue, properties []byte, body uint64) (fresh []*queue, refused bool) {
	fresh = queues[:0] // filter in place; queues is the router's scratch slice
	for _, q := range queues {
		if s.checkDuplicate(q.window, q, properties) {
			continue
		}
		fresh = append(fresh, q)
		if s.entry.capacityChecked || q.hasCapacity(1, body) {
			s.dedup.RecordSeen(q.window, properties, s.clock)
		} else {
			refused = true
		}
	}
	return fresh, refused
}

// recordRouted updates the caches that the message that was just routed met. They remember it only
// if it was accepted, so that a refused message can be sent again. The caller must call
// enforceDedupLimit afterwards.
func (s *state) recordRouted(properties []byte, accepted bool) {
	for _, e := range s.router.duplicate {
		s.counters.deduplicated++
		s.countRemoved(nil, 1, removal.Duplicate)
		s.dedup.CountDuplicate(e.window)
	}
	if accepted {
		for _, e := range s.router.passed {
			s.dedup.RecordSeen(e.window, properties, s.clock)
		}
	}
}

// wouldDeduplicate predicts whether q will drop a publish as a duplicate. settles is true if the
// publish is in a transaction that may first remove the message that it duplicates.
func (q *queue) wouldDeduplicate(properties []byte, now int64, settles bool) bool {
	return !(settles && q.window.TracksQueue()) && q.window.Has(properties, now)
}

// hasSettles reports whether the transaction has operations other than publishes.
func hasSettles(c *Transaction) bool {
	return slices.ContainsFunc(c.Operations, func(o Command) bool { return OpcodeOf(o) != OpPublish })
}

// publishWindow returns the window that checks messages published directly to e, or nil. A cache is
// checked during routing instead.
func (e *exchange) publishWindow() *dedup.Window {
	if e.window == nil || e.window.IsCache() {
		return nil
	}
	return e.window
}

// DeduplicatesQueued reports whether a queue drops messages that duplicate one that it still holds.
func (m *Machine) DeduplicatesQueued(queue uint64) bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	q := stateOf(m).queues[queue]
	return q != nil && q.window.TracksQueue()
}

// enforceDedupLimit must follow the recording of a message of v in all its windows.
func (s *state) enforceDedupLimit(v *vhost) {
	s.dedup.EnforceLimits(v.number, v.limits.value(limitTopologyBytes))
}

// windowOwner describes a queue of v, or with nil messages an exchange.
func (v *vhost) windowOwner(number uint64, messages *msgstore.Queue) dedup.Owner {
	return dedup.Owner{Vhost: v.number, Number: number, Messages: messages, Protected: &v.usage.headers}
}
