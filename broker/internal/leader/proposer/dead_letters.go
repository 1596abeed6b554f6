package proposer

import "slices"

// maxDeathRecords bounds the message queues for which a submission queue tracks pending dead
// letters. Beyond it, a session waits only for dead letters from the most recent queues.
const maxDeathRecords = 64

// deathRecord records that a command dead-lettered messages of a message queue.
type deathRecord struct {
	queue uint64 // the message queue's number
	last  uint64 // position in the submission queue of the last command that did so
}

// recordDeath notes that the command that just finished dead-lettered messages of a queue. The
// caller holds the proposer's mu.
func (q *Queue) recordDeath(queue uint64) {
	if q.account == nil { // no client waits for the broker's own commands
		return
	}
	q.deaths = slices.DeleteFunc(q.deaths, func(d deathRecord) bool { return d.queue == queue })
	if len(q.deaths) == maxDeathRecords {
		q.deaths = slices.Delete(q.deaths, 0, 1)
	}
	q.deaths = append(q.deaths, deathRecord{queue: queue, last: q.finished})
}

// HasPendingDeadLetters reports whether any message queue in which this queue's commands
// dead-lettered messages still has dead letters to route.
func (q *Queue) HasPendingDeadLetters() bool {
	q.proposer.mu.Lock()
	routed := slices.Clone(q.deaths)
	q.proposer.mu.Unlock()
	if len(routed) == 0 {
		return false
	}
	// DyingQueues is called without mu, because it may wait for an entry being applied.
	dying := q.proposer.options.Machine.DyingQueues()
	routed = slices.DeleteFunc(routed, func(d deathRecord) bool {
		_, found := slices.BinarySearch(dying, d.queue)
		return found
	})
	q.proposer.mu.Lock()
	defer q.proposer.mu.Unlock()
	q.deaths = slices.DeleteFunc(q.deaths, func(d deathRecord) bool { return slices.Contains(routed, d) })
	return len(q.deaths) > 0
}
