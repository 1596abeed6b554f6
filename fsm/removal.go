package fsm

import (
	"github.com/warrenmq/warren/fsm/internal/msgstore"
	"github.com/warrenmq/warren/fsm/internal/rules/removal"
)

// Only the functions in this file remove messages from a queue, and each takes a reason (rule 37).
// The reason decides whether the trash keeps them.

// remove removes a live message, and reports whether there was one.
func (s *state) remove(q *queue, sequence uint64, why removal.Reason) bool {
	removed := q.messages.IsLive(sequence) && (s.trashOne(q, sequence, why) || q.messages.Remove(sequence))
	if removed {
		s.countRemoved(q, 1, why)
	}
	return removed
}

// trashOne moves a live or dying message to the trash, and reports whether the trash keeps it.
func (s *state) trashOne(q *queue, sequence uint64, why removal.Reason) bool {
	origin, kept := s.trashOrigin(q, why)
	if kept {
		s.addToTrash(q, origin, func(b *msgstore.Batch) { q.messages.Trash(b, sequence) })
	}
	return kept
}

// removeRuns removes the live messages in the ascending runs, and returns their number.
func (s *state) removeRuns(q *queue, runs []Run, why removal.Reason) (n uint64) {
	if _, kept := s.trashOrigin(q, why); !kept {
		return s.countRemoved(q, q.messages.RemoveRuns(runs), why)
	}
	for _, r := range runs {
		for at, ok := q.messages.Next(r.From); ok && at <= r.To; at, ok = q.messages.Next(at + 1) {
			s.remove(q, at, why)
			n++
		}
	}
	return n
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
	if !s.trashOne(q, sequence, why) {
		q.messages.RemoveDying(sequence)
	}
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
		return q.messages.Expire(runs, s.clock, func(sequence uint64) { s.kill(q, sequence, Expired, why) })
	}
	return s.countRemoved(q, q.messages.Expire(runs, s.clock, nil), why)
}

// removeOldest removes up to limit messages of a stream that exceeds its size, and returns their number.
func (s *state) removeOldest(q *queue, limit uint64, why removal.Reason) uint64 {
	return s.countRemoved(q, q.messages.TrimTo(uint64(q.rules.RetainBytes), limit), why)
}
