package fsm

import (
	"math"

	"github.com/warrenmq/warren/fsm/internal/tables/producer"
)

func (s *state) applyOnce(c *Once) Result {
	known := s.findProducer(c.Vhost, c.Client)
	if producer.TooOld(known.Highest(), c.Number) {
		return refuse(SequenceTooOld, "the outcome of request %d is no longer known", c.Number)
	}
	if _, ok := known.Outcome(c.Number); ok {
		return refuse(PreconditionFailed, "the request has already taken effect")
	}
	r := s.dispatch(c.Command)
	if r.Code != OK {
		return r
	}
	// The command may have deleted the vhost or dropped producers, so both are looked up now.
	scope := uint64(producer.Unscoped)
	if v := s.vhosts[c.Vhost]; v != nil {
		scope = v.number
		defer s.enforceProducerLimit(v)
	}
	s.producers.Record(s.producers.Find(scope, c.Client), scope, c.Client, c.Number,
		uint32(min(r.Messages, math.MaxInt32)), s.clock)
	return r
}

// Outcome is OutcomeIn for a Once without a vhost.
func (m *Machine) Outcome(client []byte, number uint64) (messages uint64, ok bool) {
	return m.OutcomeIn(producer.Unscoped, client, number)
}

// OutcomeIn reports whether a Once with this client and number, and this vhost or none, has
// succeeded, and its Result.Messages.
func (m *Machine) OutcomeIn(vhost uint64, client []byte, number uint64) (messages uint64, ok bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	n, ok := m.state.findProducer(vhost, client).Outcome(number)
	return uint64(n), ok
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
