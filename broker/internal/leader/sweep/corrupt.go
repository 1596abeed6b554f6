package sweep

import (
	"maps"

	"github.com/warrenmq/warren/broker/internal/leader/dispatch"
	"github.com/warrenmq/warren/fsm"
)

// readDue reads a batch of a vhost's due messages, without the corrupt ones that no node can supply.
func (s *Sweeper) readDue(vhost uint64, now int64) ([]fsm.DueMessage, error) {
	for {
		due, err := s.env.Machine.ReadDueWithout(vhost, now, releaseStep, dispatch.ReadAheadBytes, s.corruptDue)
		corrupt := s.env.Unrepairable.Skippable(err)
		if corrupt == nil {
			return due, err
		}
		if s.corruptDue[corrupt.Queue] == nil {
			s.corruptDue[corrupt.Queue] = map[uint64]bool{}
		}
		for _, sequence := range corrupt.Sequences {
			s.corruptDue[corrupt.Queue][sequence] = true
		}
	}
}

// retryCorruptDue stops skipping the delayed messages that are gone or readable.
func (s *Sweeper) retryCorruptDue() {
	maps.DeleteFunc(s.corruptDue, func(queue uint64, skipped map[uint64]bool) bool {
		maps.DeleteFunc(skipped, func(sequence uint64, _ bool) bool { return !s.env.Machine.IsCorrupt(queue, sequence) })
		return len(skipped) == 0
	})
}

// skipCorrupt treats corrupt dead letters like unroutable ones, which do not delay the others.
func (r *queueProgress) skipCorrupt(sequences []uint64) {
	if r.corrupt == nil {
		r.corrupt = map[uint64]bool{}
	}
	for _, sequence := range sequences {
		r.corrupt[sequence] = true
		r.stuck.Add(sequence)
	}
}

// retryCorrupt stops skipping the dead letters that are gone or readable.
func (r *queueProgress) retryCorrupt(m *fsm.Machine, queue uint64) {
	for sequence := range r.corrupt {
		if !m.IsCorrupt(queue, sequence) {
			delete(r.corrupt, sequence)
			r.stuck.Remove(sequence)
		}
	}
}
