package fsm

import (
	"math"

	"github.com/warrenmq/warren/fsm/internal/producer"
)

// LevelOnce is the level from which Once may be proposed.
const LevelOnce = 8

func (s *state) applyOnce(c *Once) Result {
	known := s.producers.Find(c.Client)
	if known != nil {
		if producer.TooOld(known.Highest(), c.Number) {
			return refuse(SequenceTooOld, "the outcome of request %d is no longer known", c.Number)
		}
		if _, ok := known.Outcome(c.Number); ok {
			return refuse(PreconditionFailed, "the request has already taken effect")
		}
	}
	r := s.dispatch(c.Command)
	if r.Code == OK {
		s.producers.Record(known, c.Client, c.Number, uint32(min(r.Messages, math.MaxInt32)), s.clock)
	}
	return r
}

// Outcome reports whether a Once with this client and number has succeeded, and its
// Result.Messages.
func (m *Machine) Outcome(client []byte, number uint64) (messages uint64, ok bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if p := m.state.producers.Find(client); p != nil {
		n, ok := p.Outcome(number)
		return uint64(n), ok
	}
	return 0, false
}

// HasMessageFrom reports whether a queue has a live message at or after a sequence.
func (m *Machine) HasMessageFrom(queue, sequence uint64) (found bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if q := m.state.queues[queue]; q != nil {
		_, found = q.messages.Next(sequence)
	}
	return found
}

// BindingVersion returns a hash of the binding that c would delete and of the numbers of its ends,
// or 0 if there is none.
func (m *Machine) BindingVersion(c DeleteBinding) uint64 {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if b, r := m.state.resolveBinding((*PutBinding)(&c)); r.Code == OK {
		if b = m.state.findBinding(b); b != nil {
			return b.hash
		}
	}
	return 0
}
