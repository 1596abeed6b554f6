package history

import (
	"cmp"
	"maps"
	"slices"
)

// Missing returns, by queue, the number of messages that must still be delivered or redelivered. It
// scans the whole history.
func (h *History) Missing() map[string]int {
	h.mu.Lock()
	defer h.mu.Unlock()
	missing := map[string]int{}
	for _, m := range h.messages {
		for _, queue := range m.queues {
			if h.lost(m, queue) {
				missing[queue]++
			}
		}
	}
	return missing
}

// lost reports whether a message is known to have entered a queue, and nothing recorded explains
// how it could have left.
func (h *History) lost(m *message, queue string) bool {
	return (m.confirmed || m.inQueue(queue).deliveries > 0) && !h.accounted(m, queue)
}

// accounted reports whether a message may legitimately have left a queue: it was delivered and then
// acknowledged or rejected, or the queue is allowed to drop messages. A message that should have
// been dead-lettered must meet the same condition in the dead-letter queue.
func (h *History) accounted(m *message, queue string) bool {
	r, c := h.rules[queue], m.inQueue(queue)
	settled := c.deliveries > 0 && (c.settling || !c.removedAt.IsZero())
	if r.Dead != "" && (!settled || c.deadLettered) {
		return h.accounted(m, r.Dead)
	}
	return settled || r.Lossy
}

// Finish runs the final checks and returns all violations found. Call it after all queues have been
// drained. enqueued holds the total number of messages that each queue accepted, where known.
func (h *History) Finish(enqueued map[string]uint64) (violations []string, counts Counts) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delivered := map[string]uint64{}
	for _, m := range slices.SortedFunc(maps.Values(h.messages), func(a, b *message) int {
		return cmp.Or(cmp.Compare(a.publisher, b.publisher), cmp.Compare(a.number, b.number))
	}) {
		for _, queue := range m.queues {
			switch {
			case !h.lost(m, queue):
			case m.inQueue(queue).deliveries == 0:
				h.violation("LOST: message %s was confirmed but never delivered from queue %s", m.id, queue)
			default:
				h.violation("LOST: message %s was delivered from queue %s and never acknowledged, but was not redelivered", m.id, queue)
			}
		}
		for _, c := range m.copies {
			if c.deliveries > 0 {
				delivered[c.queue]++
			}
		}
	}
	for _, queue := range slices.Sorted(maps.Keys(enqueued)) {
		if enqueued[queue] != delivered[queue] {
			h.violation("queue %s accepted %d messages, but %d distinct messages were delivered from it", queue, enqueued[queue], delivered[queue])
		}
	}
	for _, name := range slices.Sorted(maps.Keys(h.transactions)) {
		h.checkAtomic(name, h.transactions[name])
	}
	return h.violations, h.counts
}

// checkAtomic checks that either all or none of a transaction's messages were enqueued.
func (h *History) checkAtomic(name string, ids []string) {
	var seen, missing []string
	for _, id := range ids {
		m := h.messages[id]
		for _, queue := range m.queues {
			switch {
			case h.rules[queue].Lossy:
			case m.inQueue(queue).deliveries > 0 || h.accounted(m, queue):
				seen = append(seen, id)
			default:
				missing = append(missing, id)
			}
		}
	}
	if len(seen) > 0 && len(missing) > 0 {
		h.violation("transaction %s was partially applied: %v were delivered, %v were not", name, seen, missing)
	}
}
