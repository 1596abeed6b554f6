package parameters

import (
	"fmt"
	"testing"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/command"
)

// newTable returns a table for which every vhost exists.
func newTable(level uint16) Table {
	return NewTable(Environment{Level: func() uint16 { return level }, MaxShovels: func(uint64) int64 { return -1 },
		VhostName: func(uint64) (string, bool) { return "v", true }, Changed: func() {}, Set: func(Key) {}, Cleared: func(Key) {}})
}

func expect(t *testing.T, what string, r command.Result, want command.Code) {
	t.Helper()
	if r.Code != want {
		t.Fatalf("%s: got %+v, want code %d", what, r, want)
	}
}

func (t *Table) addShovel(vhost uint64, n int) command.Result {
	return t.Put(&command.PutParameter{Vhost: vhost, Component: Shovel, Name: fmt.Sprint(n)})
}

func TestConditionalDeleteKeepsAReplacedParameter(t *testing.T) {
	s := newTable(feature.ParameterShares)
	expect(t, "creation", s.Put(&command.PutParameter{Name: "p", Value: "new"}), command.OK)
	expect(t, "old value", s.Delete(&command.DeleteParameter{Name: "p", IfValue: "old"}), command.NotFound)
	expect(t, "current value", s.Delete(&command.DeleteParameter{Name: "p", IfValue: "new"}), command.OK)
	expect(t, "missing parameter", s.Delete(&command.DeleteParameter{Name: "p"}), command.NotFound)
}

func TestEachVhostHasParametersOfItsOwn(t *testing.T) {
	old, s := newTable(feature.ParameterShares-1), newTable(feature.ParameterShares)
	for n := range Max {
		expect(t, "first vhost", old.addShovel(1, n), command.OK)
	}
	expect(t, "second vhost below the level", old.addShovel(2, 0), command.PreconditionFailed)
	expect(t, "replacement at the limit", old.addShovel(1, 0), command.OK)
	if err := s.Load(old.View()); err != nil || s.Sum() != old.Sum() {
		t.Fatalf("loaded the hash %x with error %v, want %x", s.Sum(), err, old.Sum())
	}
	for n := range reserved {
		expect(t, "within the reserve", s.addShovel(2, n), command.OK)
	}
	expect(t, "beyond the reserve", s.addShovel(2, reserved), command.PreconditionFailed)
	expect(t, "position", s.PutPosition(&command.PutShovelPosition{Vhost: 2, Name: "0", Create: true}), command.OK)
	expect(t, "global", s.Put(&command.PutParameter{Name: "g"}), command.OK)
	s.Delete(&command.DeleteParameter{Vhost: 1, Component: Shovel, Name: "0"})
	expect(t, "after a deletion", s.addShovel(2, reserved), command.OK)
	s.env.MaxShovels = func(uint64) int64 { return 0 }
	expect(t, "above max-shovels", s.addShovel(3, 0), command.PreconditionFailed)
	expect(t, "replacement above max-shovels", s.addShovel(2, 0), command.OK)
}
