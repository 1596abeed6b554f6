package fsm

import (
	"fmt"
	"testing"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
)

// expectDeleted checks the deleted vhosts, logins and setter of the only shovel.
func (w *harness) expectDeleted(want string) {
	s := w.Shovels("")[0]
	w.is("deleted", fmt.Sprint(s.DeletedVhosts, s.DeletedUsers, s.SetterDeleted), want)
}

func TestShovelTiesSurviveSnapshotsAndRestores(t *testing.T) {
	source := newHarness(t)
	source.do(raiseTo(feature.ShovelTies)...)
	set := PutShovel{Vhost: 1, Name: "s", Value: `{"src-uri":"amqp://ops@/a","dest-uri":"amqp:///b"}`,
		SetterKind: SetByUser, Setter: "ann"}
	source.do(PutVhost{Name: "a"}, PutUser{Name: "ops"}, PutUser{Name: "ann"}, set, PutVhost{Name: "b"},
		PutShovelPosition{Vhost: 1, Name: "s", Value: "1", Create: true}, DeleteVhost{Name: "a"}, PutVhost{Name: "a"})
	w := newHarness(t)
	w.do(raiseTo(feature.ShovelTies)...)
	w.restoreFrom(source, FinishRestore{})
	w.expectDeleted("[a] [] false")
	b, _ := w.Vhost("b")
	ann, _ := w.User("ann")
	w.do(DeleteVhost{Name: "b"}, PutVhost{Name: "b"}, DeleteUser{Name: "ops"}, DeleteUser{Name: "ann"}, PutUser{Name: "ann"})
	w.reload()
	w.expectDeleted("[a b] [ops] true")

	set.Vhost, set.Checked = w.Shovels("ann")[0].Vhost.Number, []uint64{b.Number}
	w.is("checked in a deleted vhost", w.one(set).Code, NotFound)
	set.Checked, set.SetterNumber = nil, ann.Number
	w.do(set)
	w.expectDeleted("[] [] true")
	_, kept := w.ShovelPosition(set.Vhost, "s")
	w.is("position in the deleted vhost", kept, false)
	w.do(DeleteVhost{Name: "/"})
	w.reload()
	w.is("records", len(w.state.shovels), 0)
}

func TestUpgradeTiesStoredShovels(t *testing.T) {
	w := newHarness(t)
	w.do(raiseTo(feature.ShovelTies - 1)...)
	w.do(PutVhost{Name: "a"}, PutUser{Name: "ops"}, PutParameter{Vhost: 1, Component: "shovel", Name: "s",
		Value: `{"src-uri":["amqp://ops@/a","amqp://gone@/missing"],"dest-uri":"amqp://guest@"}`})
	w.do(RaiseFeatureLevel{Level: feature.ShovelTies})
	w.reload()
	w.do(AdoptDefaultUser{Name: "guest", Hash: "g"}, PutUser{Name: "guest"}, PutUser{Name: "gone"})
	w.expectDeleted("[missing] [gone] false")
	w.do(DeleteVhost{Name: "a"}, DeleteUser{Name: "ops"}, DeleteUser{Name: "guest"})
	w.expectDeleted("[a missing] [gone guest ops] false")
}

func TestEachVhostHasParametersOfItsOwn(t *testing.T) {
	w := newHarness(t)
	w.do(append(raiseTo(feature.ParameterShares), PutVhost{Name: "b"})...)
	b, _ := w.Vhost("b")
	for vhost, n := range map[uint64]int{1: MaxParameters, b.Number: reservedParameters} {
		var commands []Command
		for i := range n {
			commands = append(commands, PutShovel{Vhost: vhost, Name: fmt.Sprint(i)})
		}
		w.do(commands...)
	}
	w.reload()
	w.is("shovels", len(w.Shovels("")), MaxParameters+reservedParameters)
	more := PutShovel{Vhost: b.Number, Name: "more"}
	w.is("beyond the reserve", w.one(more).Code, PreconditionFailed)
	w.is("position", w.one(PutShovelPosition{Vhost: b.Number, Name: "0", Create: true}).Code, OK)
	w.is("global", w.one(PutParameter{Name: "g"}).Code, OK)
	w.do(DeleteParameter{Vhost: 1, Component: "shovel", Name: "0"})
	w.is("after a deletion", w.one(more).Code, OK)
	w.do(PutLimit{Vhost: b.Number, Name: "max-shovels", Value: 0})
	w.is("replacement above max-shovels", w.one(more).Code, OK)
}
