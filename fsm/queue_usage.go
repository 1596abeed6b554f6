package fsm

import "github.com/warrenmq/warren/fsm/internal/msgstore"

// Amount is a number of messages and the total size of their bodies in bytes.
type Amount struct{ Messages, Bytes uint64 }

// QueueUsage describes how this node stores the messages of a queue.
type QueueUsage struct {
	Created int64  // creation time in Unix ms; 0 if this node loaded the queue from a snapshot
	Memory  uint64 // bytes of message contents and index on the heap

	Persistent   Amount // survives a restart of the whole cluster
	InMemory     Amount
	Held         Amount // within the runs that were passed to Machine.QueueUsage
	HeldInMemory Amount
	Dying        Amount // awaits dead-lettering, and is not among the queue's messages

	DeliveryLimit int64  // from the arguments, a policy or the default; negative for none
	FirstUnheld   uint64 // sequence of the oldest message outside those runs; 0 if there is none
	// DeadLetterAt is when that message expires and is dead-lettered, in Unix ms. It is 0 without a
	// TTL or without a dead-letter exchange.
	DeadLetterAt int64
	// ReadySince is the earliest time at which a message outside those runs arrived or ends its retry
	// delay, in Unix ms. It is approximate but never too early, and 0 without one and for a stream.
	ReadySince int64
}

// measureStep is the number of messages that QueueUsage measures each time it holds the lock.
const measureStep = 4096

// QueueUsage measures a queue, and separately its messages within unacked, which must be ascending
// and disjoint. Its cost is proportional to the width of unacked. A missing queue appears empty.
func (m *Machine) QueueUsage(number uint64, unacked []Run) (u QueueUsage) {
	var all msgstore.Amount
	var census msgstore.Census
	m.mu.RLock()
	defer m.mu.RUnlock()
	q, measured := stateOf(m).queues[number], uint64(0)
	for _, r := range unacked {
		for ; q != nil && r.From <= r.To; r.From += measureStep {
			step := Run{From: r.From, To: min(r.To, r.From+measureStep-1)}
			q.messages.Measure([]Run{step}, &all, &census)
			measured += step.To - step.From + 1
			if measured >= measureStep {
				m.mu.RUnlock() // lets a waiting Apply run
				m.mu.RLock()
				q, measured = stateOf(m).queues[number], 0
			}
		}
	}
	if q == nil {
		return QueueUsage{DeliveryLimit: -1}
	}
	memory, stored := q.messages.MemoryUsage(), q.messages.Census()
	u = QueueUsage{Created: q.created, Memory: memory.Contents + memory.Index, InMemory: Amount(stored.Cached),
		Held: Amount(all), HeldInMemory: Amount(census.Cached), FirstUnheld: q.firstOutside(unacked),
		Dying: Amount{q.messages.DyingLen(), q.messages.DyingBytes()}, DeliveryLimit: stateOf(m).deliveryLimit(q)}
	if q.stream == nil {
		u.ReadySince = q.messages.ReadySince(unacked)
	}
	if q.rules.DeadLetter && u.FirstUnheld != 0 {
		at, _ := q.messages.ExpiryOf(u.FirstUnheld)
		u.DeadLetterAt = max(at, -at)
	}
	if q.durable {
		u.Persistent = Amount{q.messages.Len() - stored.Transient.Messages, q.messages.Bytes() - stored.Transient.Bytes}
	}
	return u
}

// QueueWithHeld is like QueueByNumber, but also counts the queue's messages within unacked at the
// same moment. The runs must be disjoint. Its cost is proportional to that count.
func (m *Machine) QueueWithHeld(number uint64, unacked []Run) (info QueueInfo, count uint64, ok bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	q := stateOf(m).queues[number]
	if q == nil {
		return info, 0, false
	}
	for _, r := range unacked {
		for at, ok := q.messages.Next(r.From); ok && at <= r.To; at, ok = q.messages.Next(at + 1) {
			count++
		}
	}
	return q.info(), count, true
}

// firstOutside returns the sequence of the oldest live message outside runs, or 0 if there is none.
func (q *queue) firstOutside(runs []Run) uint64 {
	at, ok := q.messages.First()
	for _, r := range runs {
		if !ok || at < r.From {
			break
		}
		if at <= r.To {
			at, ok = q.messages.Next(r.To + 1)
		}
	}
	if !ok {
		return 0
	}
	return at
}
