package fsm

import (
	"github.com/warrenmq/warren/fsm/internal/rules/removal"
)

// The counts in this file describe what this node has applied since it loaded its state. They are
// neither hashed nor part of snapshots, and no command may depend on them.

// countRemoved counts n messages of q, and returns n. q is nil if they reached no queue. A scheduled or
// deferred message counts for the queue that it waits for.
func (s *state) countRemoved(q *queue, n uint64, why removal.Reason) uint64 {
	if n == 0 || !why.Discards() {
		return n
	}
	s.discards.Add(why, n, s.clock)
	if q != nil && q.target != nil {
		q = q.target
	}
	if q != nil && !q.isDelayQueue() && s.queues[q.number] == q {
		if q.discards == nil {
			q.discards = new(removal.Counts)
			q.vhost.discarding[q.number] = q
		}
		q.discards.Add(why, n, s.clock)
	}
	return n
}

// DiscardCount counts the messages that were removed for one reason, without an acknowledgement and without
// entering another queue, since this node loaded its state.
type DiscardCount struct {
	Reason      string // one of DiscardReasons
	Messages    uint64
	First, Last int64 // when the first and the last one were removed, in Unix ms
}

// DiscardReasons returns the values of DiscardCount.Reason, in the order in which lists have them.
func DiscardReasons() (names []string) {
	for r := removal.Purged; r.Discards(); r++ {
		names = append(names, r.String())
	}
	return names
}

func (s *state) describeDiscards(counts *removal.Counts) (list []DiscardCount) {
	if counts == nil {
		return nil
	}
	for _, c := range *counts {
		list = append(list, DiscardCount{Reason: c.Reason.String(), Messages: c.Messages,
			First: c.First + s.realTime.Offset(c.First), Last: c.Last + s.realTime.Offset(c.Last)})
	}
	return list
}

// Discards returns the counts of the whole cluster. They include the messages of deleted queues, and
// those that reached no queue.
func (m *Machine) Discards() []DiscardCount {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return stateOf(m).describeDiscards(&stateOf(m).discards)
}

// DiscardsOf returns the counts of a queue, or nil if it has discarded nothing.
func (m *Machine) DiscardsOf(queue uint64) []DiscardCount {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if q := stateOf(m).queues[queue]; q != nil {
		return stateOf(m).describeDiscards(q.discards)
	}
	return nil
}

// QueueDiscards holds the counts of one queue.
type QueueDiscards struct {
	Name     string
	Discards []DiscardCount
}

// ScanDiscards is like ScanQueues for the queues that have discarded messages.
func (m *Machine) ScanDiscards(vhost uint64, visit func(QueueDiscards)) {
	scan(m, vhost, discardingQueues, visit, func(q *queue) (QueueDiscards, bool) {
		return QueueDiscards{Name: q.name, Discards: stateOf(m).describeDiscards(q.discards)}, true
	})
}

func discardingQueues(v *vhost) map[uint64]*queue { return v.discarding }
