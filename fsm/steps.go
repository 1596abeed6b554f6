package fsm

import (
	"slices"

	"github.com/warrenmq/warren/fsm/internal/wire"
)

// Step says that the Count commands of an entry from index Command on are a session's operations
// First, First+1, and so on.
type Step struct {
	Session        Session
	First          uint64
	Command, Count uint32
}

// Steps is the last command of an entry and changes no state. Every node reports it in
// Applied.Steps, from which the member that holds a session learns the results of its operations. A
// Step that is empty or extends beyond the commands before Steps is ignored.
type Steps struct{ List []Step }

// A Step is encoded as stepFields numbers in at most maxStepBytes.
const (
	stepFields   = 5
	maxStepBytes = 3*9 + 2*5
)

func (Steps) opcode() Opcode { return OpSteps }

func (c Steps) appendTo(b []byte) []byte {
	b = wire.AppendArray(b, stepFields*len(c.List))
	for _, step := range c.List {
		b = wire.AppendUint(appendSession(b, step.Session), step.First)
		b = wire.AppendUint(wire.AppendUint(b, uint64(step.Command)), uint64(step.Count))
	}
	return b
}

// steps decodes the list of a Steps command.
func (d *decoder) steps() []Step {
	n := d.Array()
	if n%stepFields != 0 || n > uint64(d.Len()) {
		d.Fail()
		return nil
	}
	list := slices.Grow([]Step(nil), int(n/stepFields))
	for ; n > 0 && !d.Failed(); n -= stepFields {
		list = append(list, Step{Session: d.session(), First: d.Uint(), Command: d.Uint32(), Count: d.Uint32()})
	}
	return list
}

// applySteps takes ownership of list.
func (s *state) applySteps(list []Step) {
	list = slices.DeleteFunc(list, func(step Step) bool {
		return step.Count == 0 || uint64(step.Command)+uint64(step.Count) > uint64(s.entry.command)
	})
	if s.entry.steps != nil {
		list = append(s.entry.steps, list...)
	}
	s.entry.steps = list
}
