package fsm

import (
	"math"
	"slices"

	"github.com/warrenmq/warren/fsm/internal/wire"
)

// LevelOnce is the level from which Once may be proposed.
const LevelOnce = 8

// Once applies a client's request unless it has already succeeded, in which case it fails with
// PreconditionFailed; see Machine.Outcome. Client and Number identify the request, and are
// remembered like the producer and sequence of a publish (rule 5).
type Once struct {
	Client  []byte // 1 to MaxProducerBytes
	Number  uint64
	Command Command // one of onceOpcodes
}

var onceOpcodes = []Opcode{OpPutVhost, OpDeleteVhost, OpDeleteExchange, OpDeleteQueue, OpDeleteBinding, OpPurge,
	OpPutPolicy, OpDeletePolicy, OpPutLimit, OpPutUser, OpDeleteUser, OpPutPermission, OpDeletePermission,
	OpPutTopicPermission, OpDeleteTopicPermission}

// OpcodeOf returns the opcode of a command.
func OpcodeOf(c Command) Opcode { return c.opcode() }

func (Once) opcode() Opcode { return OpOnce }

func (c Once) appendTo(b []byte) []byte {
	b = wire.AppendUint(wire.AppendBin(wire.AppendArray(b, 2), c.Client), c.Number)
	return c.Command.appendTo(append(b, byte(c.Command.opcode())))
}

func (d *decoder) decodeOnce() *Once {
	d.ExpectArray(2)
	c := &Once{Client: d.Bin(), Number: d.Uint()}
	op := Opcode(d.Byte())
	if len(c.Client) == 0 || len(c.Client) > MaxProducerBytes || !slices.Contains(onceOpcodes, op) {
		d.Fail()
		return c
	}
	c.Command, _ = d.command(op) // an error also fails d
	return c
}

func (s *state) applyOnce(c *Once) Result {
	known := s.producers.byID[string(c.Client)]
	if known != nil {
		if tooOld(known.highest, c.Number) {
			return refuse(SequenceTooOld, "the outcome of request %d is no longer known", c.Number)
		}
		if _, ok := known.outcome(c.Number); ok {
			return refuse(PreconditionFailed, "the request has already taken effect")
		}
	}
	r := s.dispatch(c.Command)
	if r.Code == OK {
		s.recordPublish(known, c.Client, c.Number, uint32(min(r.Messages, math.MaxInt32)))
	}
	return r
}

// Outcome reports whether a Once with this client and number has succeeded, and its
// Result.Messages.
func (m *Machine) Outcome(client []byte, number uint64) (messages uint64, ok bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if p := m.state.producers.byID[string(client)]; p != nil {
		n, ok := p.outcome(number)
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
