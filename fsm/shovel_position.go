package fsm

import (
	"strings"

	"github.com/warrenmq/warren/fsm/internal/wire"
)

// A shovel that reads a stream has a position, which the state machine does not interpret. It is
// stored as a parameter with the shovel's vhost and name and without a component, a key that
// PutParameter refuses. It counts towards MaxParameters, is not listed, raises no events, and is
// removed with the shovel's parameter.

const (
	shovelComponent  = "shovel"
	maxPositionBytes = 256
)

// PutShovelPosition stores a shovel's position. It fails with NotFound if the shovel does not exist
// or, without Create, has no position. A shovel that is still stopping therefore cannot pass its
// position to a new one of the same name. It needs feature level 7.
type PutShovelPosition struct {
	Vhost       uint64
	Name, Value string
	Create      bool
}

func (PutShovelPosition) opcode() Opcode { return OpPutShovelPosition }

func (c PutShovelPosition) appendTo(b []byte) []byte {
	return wire.AppendBool(appendStrings(wire.AppendUint(wire.AppendArray(b, 4), c.Vhost), c.Name, c.Value), c.Create)
}

func (d *decoder) decodePutShovelPosition() *PutShovelPosition {
	d.ExpectArray(4)
	return &PutShovelPosition{Vhost: d.Uint(), Name: d.Str(), Value: d.Str(), Create: d.Bool()}
}

func (k parameterKey) isPosition() bool { return k.vhost != 0 && k.component == "" }

func (s *state) applyPutShovelPosition(c *PutShovelPosition) Result {
	key := parameterKey{vhost: c.Vhost, name: strings.Clone(c.Name)}
	_, defined := s.parameters[parameterKey{c.Vhost, shovelComponent, c.Name}]
	before, exists := s.parameters[key]
	switch {
	case !defined || !exists && !c.Create:
		return refuse(NotFound, "shovel '%.255s' was deleted", c.Name)
	case len(c.Value) > maxPositionBytes:
		return refuse(PreconditionFailed, "a shovel's position must be at most %d bytes long, not %d",
			maxPositionBytes, len(c.Value))
	case exists:
		s.sum -= key.digest(before)
	case len(s.parameters) >= MaxParameters:
		return refuse(PreconditionFailed, "cannot store the position of shovel '%s': the cluster has reached "+
			"the limit of %d parameters; delete one first", c.Name, MaxParameters)
	}
	s.parameters[key] = strings.Clone(c.Value) // setParameter would wake the watchers of parameters
	s.sum += key.digest(c.Value)
	return Result{Created: !exists}
}

// ShovelPosition returns the value of a shovel's last PutShovelPosition.
func (m *Machine) ShovelPosition(vhost uint64, name string) (value string, ok bool) {
	return m.Parameter(vhost, "", name)
}
