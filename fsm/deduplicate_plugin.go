package fsm

import (
	"slices"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
)

// RabbitMQ's deduplication plugin has two modes, both of which use a dedupWindow:
//
//   - A queue with x-message-deduplication drops a message while another with the same value is in
//     the queue. Its window *tracks the queue*: each value refers to a message by sequence, so
//     every way of removing that message ends the value at once. Ended values are evicted lazily.
//   - An exchange of type x-message-deduplication has a *cache* of the values that it routed.

// tracksQueue reports whether w remembers values only while their messages are queued. w may be
// nil.
func (w *dedupWindow) tracksQueue() bool { return w != nil && w.rules.WhileQueued }

// recordQueued adds the value of q's newest message to its window, which must track the queue. A
// duplicate that bypassed the check is not recorded. The caller must call enforceDedupLimit
// afterwards.
func (s *state) recordQueued(q *queue, properties []byte) {
	w := q.window
	k, ok := keyOf(properties, w.rules.Header)
	if !ok || s.featureLevel < feature.QueueDeduplication || w.hasKey(k, s.clock) {
		return
	}
	s.addDedupEntry(w, dedupEntry{k, int64(q.messages.Last())})
	s.pruneQueued(q, 4) // evict more than was added, so that an oversized window shrinks
}

// pruneQueued examines up to limit of the oldest values of a window that tracks q, and evicts those
// whose messages are gone. While more than half of the values have ended, it moves the others to
// the back, so that one old message does not keep all later values in memory.
func (s *state) pruneQueued(q *queue, limit int) {
	w := q.window
	if !w.tracksQueue() || w.count() == 0 {
		return
	}
	if q.messages.Len() == 0 {
		s.clearWindow(w)
		return
	}
	for ; limit > 0 && w.count() > 0; limit-- {
		oldest := *w.at(w.first)
		keep := !w.isExpired(w.first, s.clock) && w.positions[oldest.key] == w.first
		if keep && w.count() <= 2*q.messages.Len() {
			return
		}
		if s.dropOldestDedupEntry(w); keep {
			s.addDedupEntry(w, oldest)
		}
	}
}

// wouldDeduplicate predicts whether q will drop a publish as a duplicate. settles is true if the
// publish is in a transaction that may first remove the message that it duplicates.
func (q *queue) wouldDeduplicate(properties []byte, now int64, settles bool) bool {
	return !(settles && q.window.tracksQueue()) && q.window.has(properties, now)
}

// hasSettles reports whether the transaction has operations other than publishes.
func hasSettles(c *Transaction) bool {
	return slices.ContainsFunc(c.Operations, func(o Command) bool { return OpcodeOf(o) != OpPublish })
}

// DeduplicatesQueued reports whether a queue drops messages that duplicate one that it still holds.
func (m *Machine) DeduplicatesQueued(queue uint64) bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	q := m.state.queues[queue]
	return q != nil && q.window.tracksQueue()
}

// publishWindow returns the window that checks messages published directly to e, or nil. A cache is
// checked during routing instead.
func (e *exchange) publishWindow() *dedupWindow {
	if e.window == nil || e.window.rules.Cache {
		return nil
	}
	return e.window
}

// recordRouted updates the caches that the message that was just routed met. They remember it only
// if it was accepted, so that a refused message can be sent again. The caller must call
// enforceDedupLimit afterwards.
func (s *state) recordRouted(properties []byte, accepted bool) {
	for _, e := range s.router.duplicate {
		s.countDuplicate(e.window)
	}
	if accepted {
		for _, e := range s.router.passed {
			s.recordSeen(e.window, properties)
		}
	}
}
