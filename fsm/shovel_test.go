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
	_, shovels, upstreams := stateOf(w.Machine).parameters.View()
	w.is("records", len(shovels)+len(upstreams), 0)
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
