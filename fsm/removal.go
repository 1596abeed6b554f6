package fsm

import (
	"github.com/warrenmq/warren/fsm/internal/msgstore"
	"github.com/warrenmq/warren/fsm/internal/rules/removal"
)

// Only the functions in this file remove messages from a queue, and each takes a reason (rule 37).
// Of them, remove and removeExcept fill the trash.

// remove removes a live message, and reports whether there was one.
func (s *state) remove(q *queue, sequence uint64, why removal.Reason) bool {
	if why.Restorable() && q.messages.IsLive(sequence) {
		if origin, kept := s.trashOrigin(q, why); kept {
			s.addToTrash(q, origin, func(b *msgstore.Batch) { q.messages.Trash(b, sequence) })
			s.countRemoved(q, 1, why)
			return true
		}
	}
	removed := q.messages.Remove(sequence)
	if removed {
		s.countRemoved(q, 1, why)
	}
	return removed
}

// removeRuns removes the live messages in the ascending runs, and returns their number.
func (s *state) removeRuns(q *queue, runs []Run, why removal.Reason) uint64 {
	return s.countRemoved(q, q.messages.RemoveRuns(runs), why)
}

// removeExcept removes the live messages outside the ascending runs, and returns their number.
func (s *state) removeExcept(q *queue, kept []Run, why removal.Reason) (n uint64) {
	if origin, trashed := s.trashOrigin(q, why); trashed && q.messages.Len() > q.messages.CountLive(kept) {
		s.addToTrash(q, origin, func(b *msgstore.Batch) { n = q.messages.TrashExcept(b, kept) })
	} else {
		n = q.messages.RemoveExcept(kept)
	}
	return s.countRemoved(q, n, why)
}

// removeDying removes a message that awaits dead-lettering.
func (s *state) removeDying(q *queue, sequence uint64, why removal.Reason) {
	q.messages.RemoveDying(sequence)
	s.countRemoved(q, 1, why)
}

// removeAll removes the live and the dying messages of a deleted queue.
func (s *state) removeAll(q *queue, why removal.Reason) {
	s.countRemoved(q, q.messages.Len()+q.messages.DyingLen(), why)
	if q.trashParts > 0 {
		s.keepTrash(q)
	}
	q.messages.Reset()
}

// removeExpired removes the expired messages in the ascending runs, and returns their number. A queue
// with a dead-letter exchange keeps them as dying messages.
func (s *state) removeExpired(q *queue, runs []Run, why removal.Reason) uint64 {
	if q.deadLetters(Expired) {
		return q.messages.Expire(runs, s.clock, func(sequence uint64) { s.kill(q, sequence, Expired) })
	}
	return s.countRemoved(q, q.messages.Expire(runs, s.clock, nil), why)
}

// removeOldest removes up to limit messages of a stream that exceeds its size, and returns their number.
func (s *state) removeOldest(q *queue, limit uint64, why removal.Reason) uint64 {
	return s.countRemoved(q, q.messages.TrimTo(uint64(q.rules.RetainBytes), limit), why)
}
