package msgstore

// maxPostponedChecks is the number of postponed messages that ReadySince examines one by one.
const maxPostponedChecks = 4096

// ReadySince returns the earliest time from which a live message outside unacked is deliverable: its
// arrival, or the end of its retry delay, which may be in the future. It is 0 without such a message.
// The runs must be ascending and disjoint.
//
// The result is never too early. It is late by the error of Arrivals and, behind maxPostponedChecks
// postponed messages, because it skips every chunk that has had one.
func (q *Queue) ReadySince(unacked []Run) (since int64) {
	postponed := 0
	for at, ok := q.First(); ok; at, ok = q.Next(at + 1) {
		for len(unacked) > 0 && unacked[0].To < at {
			unacked = unacked[1:]
		}
		if len(unacked) > 0 && unacked[0].From <= at {
			at = min(unacked[0].To, q.last)
			continue
		}
		where, position, _ := q.at(at)
		c := q.chunks[where]
		if postponed >= maxPostponedChecks && len(c.deferred) > 0 {
			at = c.first() + chunkSlots - 1
			continue
		}
		if due := c.notBefore(position); due != 0 {
			since = sooner(since, due)
			postponed++
			continue
		}
		arrived := c.arrivedAt(position)
		if arrived == 0 {
			arrived = q.arrivals.timeOf(at)
		}
		return sooner(since, max(arrived, -arrived)) // later messages arrived later
	}
	return since
}
