package fsm

import (
	"container/list"

	"github.com/warrenmq/warren/fsm/internal/msgstore"
	"github.com/warrenmq/warren/fsm/internal/rules/removal"
)

// dropScanFactor bounds the work of a DropTransient command, which examines at most Limit ×
// dropScanFactor queues and messages.
const dropScanFactor = 64

// orderedList is a list of objects in ascending order of number. Numbers only grow, so appending
// preserves the order.
type orderedList = list.List

// dropIndex lists the objects that ClientGone, DropExclusive and DropTransient delete, so that the
// next one is found in constant time.
type dropIndex struct {
	owned     map[Session]map[uint64]*queue // all exclusive queues, by owner and number
	exclusive map[uint64]*orderedList       // exclusive queues of unrecorded sessions, by the owner's term
	queues    orderedList                   // non-durable queues, including exclusive ones
	exchanges orderedList                   // non-durable exchanges
}

// addQueue adds q. recorded tells whether its owner has a SessionRecord.
func (d *dropIndex) addQueue(q *queue, recorded bool) {
	if !q.durable {
		q.inTransient = d.queues.PushBack(q)
	}
	if !q.exclusive {
		return
	}
	if d.owned[q.owner] == nil {
		d.owned[q.owner] = map[uint64]*queue{}
	}
	d.owned[q.owner][q.number] = q
	if !recorded {
		d.addExclusive(q)
	}
}

func (d *dropIndex) addExclusive(q *queue) {
	term := d.exclusive[q.owner.Term]
	if term == nil {
		term = new(orderedList)
		d.exclusive[q.owner.Term] = term
	}
	q.inExclusive = term.PushBack(q)
}

func (d *dropIndex) removeQueue(q *queue) {
	if !q.durable {
		d.queues.Remove(q.inTransient)
	}
	d.removeExclusive(q)
	delete(d.owned[q.owner], q.number)
	if len(d.owned[q.owner]) == 0 {
		delete(d.owned, q.owner)
	}
}

// removeExclusive removes q from d.exclusive if it is listed there.
func (d *dropIndex) removeExclusive(q *queue) {
	if q.inExclusive == nil {
		return
	}
	term := d.exclusive[q.owner.Term]
	term.Remove(q.inExclusive)
	q.inExclusive = nil
	if term.Len() == 0 {
		delete(d.exclusive, q.owner.Term)
	}
}

// reindexExclusive rebuilds d.exclusive, in order, for a state without session records.
func (d *dropIndex) reindexExclusive() {
	clear(d.exclusive)
	for e := d.queues.Front(); e != nil; e = e.Next() {
		if q := e.Value.(*queue); q.exclusive {
			d.addExclusive(q)
		}
	}
}

// exclusiveBefore returns the exclusive queues of the lowest term below term, or nil if there are
// none, and the number of exclusive queues in all terms below term. Few terms leave queues behind,
// so the scan is cheap.
func (d *dropIndex) exclusiveBefore(term uint64) (lowest *orderedList, count int) {
	first := term
	for t, queues := range d.exclusive {
		if t < term {
			count += queues.Len()
			first = min(first, t)
		}
	}
	if first < term {
		lowest = d.exclusive[first]
	}
	return lowest, count
}

// applyDropExclusive deletes exclusive queues of earlier terms, ordered by term and then by number.
func (s *state) applyDropExclusive(c *DropExclusive, term uint64) Result {
	queues, remain := s.drop.exclusiveBefore(term)
	for limit := c.Limit; limit > 0 && remain > 0; limit-- {
		s.deleteQueue(queues.Front().Value.(*queue), removal.SessionEnded)
		remain--
		if queues.Len() == 0 {
			queues, remain = s.drop.exclusiveBefore(term)
		}
	}
	return Result{Messages: uint64(remain)}
}

// applyDropTransient deletes non-durable queues, then non-durable exchanges, then transient
// messages, each in ascending order, and examines a bounded number of them. Result.Messages is at
// least 1 until nothing transient remains.
func (s *state) applyDropTransient(c *DropTransient) Result {
	limit := int(c.Limit)
	for ; limit > 0 && s.drop.queues.Len() > 0; limit-- {
		s.deleteQueue(s.drop.queues.Front().Value.(*queue), removal.Transient)
	}
	for ; limit > 0 && s.drop.exchanges.Len() > 0; limit-- {
		s.deleteExchange(s.drop.exchanges.Front().Value.(*exchange))
	}
	if remain := s.drop.queues.Len() + s.drop.exchanges.Len(); remain > 0 || limit <= 0 {
		return Result{Messages: uint64(max(remain, 1))}
	}
	if !s.dropTransientMessages(limit) {
		return Result{Messages: 1}
	}
	return Result{}
}

// dropTransientMessages removes up to limit transient messages, resuming at s.cursor. It reports
// whether the scan is complete.
func (s *state) dropTransientMessages(limit int) bool {
	budget := limit * dropScanFactor
	var cache msgstore.SlotCache
	for e := s.queueFrom(s.cursor.queue); e != nil; e = e.Next() {
		if budget <= 0 {
			return false
		}
		q := e.Value.(*queue)
		if q.isDelayQueue() { // delayed messages are always persistent
			continue
		}
		budget--
		if q.number > s.cursor.queue {
			s.cursor = dropCursor{queue: q.number}
		}
		if q.alwaysPersistent {
			continue
		}
		for at, ok := q.messages.Next(s.cursor.sequence); ok; at, ok = q.messages.Next(s.cursor.sequence) {
			if limit <= 0 || budget <= 0 {
				return false
			}
			budget--
			s.cursor.sequence = at + 1
			if q.messages.IsTransient(&cache, at) {
				s.steps.one(MessageDeleted, "it is transient, and all nodes have restarted", q, at, false)
				s.remove(q, at, removal.Transient)
				s.counters.discarded++
				s.touch(q)
				limit--
			}
		}
	}
	return true
}

// queueFrom returns the list element of the first queue whose number is at least number. It
// searches only if the queue with that number is gone.
func (s *state) queueFrom(number uint64) *list.Element {
	if q := s.queues[number]; q != nil {
		return q.inAll
	}
	e := s.byNumber.Front()
	for e != nil && e.Value.(*queue).number < number {
		e = e.Next()
	}
	return e
}
