package fsm

import (
	"cmp"
	"maps"
	"slices"

	"github.com/warrenmq/warren/fsm/internal/msgstore"
)

// Delaying returns, in ascending order, the numbers of the internal queues that hold delayed
// messages due at time now, in Unix ms.
func (m *Machine) Delaying(now int64) (numbers []uint64) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if stateOf(m).delayedMessages == 0 {
		return nil
	}
	for _, v := range stateOf(m).vhosts {
		for q := range v.allDelayQueues {
			if (q.target == nil || q.scheduleKey != nil) && q.messages.HasDue(now) {
				numbers = append(numbers, q.number)
			}
		}
	}
	slices.Sort(numbers)
	return numbers
}

// ReadDelayed returns the messages of a delay queue that are due at cluster clock now, earliest
// first. It stops at count messages or the given bytes of bodies, but returns at least one message
// if there is one. Properties are as published, including BCC, and Expires holds the due time.
// Errors are the same as for Read.
func (m *Machine) ReadDelayed(number uint64, now int64, count, bytes int) (out []Message, err error) {
	return m.readDelayed(number, now, count, bytes, nil)
}

func (m *Machine) readDelayed(number uint64, now int64, count, bytes int, without map[uint64]bool) (listed []Message, err error) {
	err = listAndLoad(m, number, &listed, func(q *queue) (loads []msgstore.PendingRead) {
		listed, loads = q.messages.ListDue(now, count, bytes, without)
		return loads
	})
	return listed, err
}

// DueMessage is a delayed message and the number of the delay queue that holds it.
type DueMessage struct {
	Message
	Queue uint64
}

// ReadDue is like ReadDelayed, but merges all delay queues of a vhost, so that messages are
// released in order of due time whichever exchange delayed them. Its cost depends on the number
// of messages returned, not on the number of delay queues. After any error it returns no messages.
// It includes the scheduled and deferred messages for which their queues have capacity.
func (m *Machine) ReadDue(vhost uint64, now int64, count, bytes int) (out []DueMessage, err error) {
	return m.ReadDueWithout(vhost, now, count, bytes, nil)
}

// ReadDueWithout is like ReadDue, but leaves out the given messages, by queue number and sequence.
func (m *Machine) ReadDueWithout(vhost uint64, now int64, count, bytes int,
	without map[uint64]map[uint64]bool) (out []DueMessage, err error) {
	for number, n := range m.countDue(vhost, now, count, bytes, without) {
		messages, err := m.readDelayed(number, now, n, bytes, without[number])
		if err != nil {
			return nil, err
		}
		out = slices.Grow(out, len(messages))
		for i := range messages {
			out = append(out, DueMessage{messages[i], number})
		}
	}
	slices.SortFunc(out, func(a, b DueMessage) int {
		return cmp.Or(cmp.Compare(a.Expires, b.Expires), slices.Compare(a.ID[:], b.ID[:]))
	})
	return out, nil
}

// countDue returns the most messages that ReadDue takes from each delay queue.
func (m *Machine) countDue(vhost uint64, now int64, count, bytes int, without map[uint64]map[uint64]bool) map[uint64]int {
	m.mu.RLock()
	defer m.mu.RUnlock()
	v := stateOf(m).vhosts[vhost]
	if v == nil || count <= 0 {
		return nil
	}
	if q := v.delayOrder.onlyDue(now); q != nil && !q.needsCapacity() { // there is nothing to merge
		return map[uint64]int{q.number: count}
	}
	counts, entering, full := make(map[uint64]int), map[*queue]Amount{}, map[*queue]bool{}
	var cache msgstore.SlotCache
	for q, sequence := range v.delayOrder.due(now, full) {
		if without[q.number][sequence] {
			continue
		}
		if q.needsCapacity() {
			more := Amount{entering[q.target].Messages + 1, entering[q.target].Bytes + uint64(q.messages.BodySize(sequence))}
			if !q.target.takesDeferred(more.Messages, more.Bytes) {
				full[q] = true
				continue
			}
			entering[q.target] = more
		}
		bytes -= q.messages.ListedBytes(&cache, sequence)
		if bytes < 0 && len(counts) > 0 {
			break
		}
		counts[q.number]++
		count--
		if count == 0 {
			break
		}
	}
	return counts
}

// NextRelease returns the time, in Unix ms, at which the first delayed message of a vhost is due,
// or 0 if it has none.
func (m *Machine) NextRelease(vhost uint64) int64 {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if v := stateOf(m).vhosts[vhost]; v != nil && len(v.delayOrder.heads) > 0 {
		return v.delayOrder.heads[0].at
	}
	return 0
}

// Delayed returns the number of delayed messages in a vhost, keyed by the exchange that delays
// them or, for scheduled ones, to which they were published.
func (m *Machine) Delayed(vhost uint64) map[string]uint64 {
	m.mu.RLock()
	defer m.mu.RUnlock()
	v := stateOf(m).vhosts[vhost]
	if v == nil {
		return nil
	}
	counts := maps.Clone(v.delayedByExchange)
	for e, q := range v.delayQueues {
		if n := q.messages.Len(); n > 0 {
			counts[e.name] += n
		}
	}
	for exchange, set := range v.scheduled {
		counts[exchange] += set.messages
	}
	if len(counts) == 0 {
		return nil
	}
	return counts
}

// DelayQueue returns the internal queue of the messages that an exchange delays. ok is false if the
// exchange does not exist or has never delayed one.
func (m *Machine) DelayQueue(vhost uint64, exchange string) (info QueueInfo, ok bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if v := stateOf(m).vhosts[vhost]; v != nil {
		if q := v.delayQueues[v.exchanges[exchange]]; q != nil {
			return q.info(), true
		}
	}
	return QueueInfo{}, false
}
