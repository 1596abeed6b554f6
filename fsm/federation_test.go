package fsm

import (
	"fmt"
	"testing"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/rules/route"
)

func TestUpstreamAndShovelOfOneNameHaveSeparateTies(t *testing.T) {
	source := newHarness(t)
	source.do(raiseTo(LevelFederation)...)
	source.do(PutVhost{Name: "a"}, PutUser{Name: "ops"}, PutUser{Name: "ann"},
		PutShovel{Vhost: 1, Name: "s", Value: `{"src-uri":"amqp://","dest-uri":"amqp://"}`},
		PutUpstream{Vhost: 1, Name: "s", Value: `{"uri":["amqp:///a","amqp://ops@"]}`, SetterKind: SetByUser, Setter: "ann"},
		DeleteVhost{Name: "a"})
	w := newHarness(t)
	w.do(raiseTo(LevelFederation)...)
	w.restoreFrom(source, FinishRestore{})
	w.do(DeleteUser{Name: "ops"}, DeleteUser{Name: "ann"})
	w.reload()
	w.expectDeleted("[] [] false")
	u := w.Upstreams("ann")[0]
	w.is("deleted", fmt.Sprint(u.DeletedVhosts, u.DeletedUsers, u.SetterDeleted), "[a] [ops] true")
	w.do(DeleteParameter{Vhost: u.Vhost.Number, Component: u.Component, Name: "s"})
	w.reload()
	_, shovels, upstreams := stateOf(w.Machine).parameters.View()
	w.is("records", len(shovels)+len(upstreams), 1)
}

func TestDeclaringAFederationExchange(t *testing.T) {
	w := newHarness(t)
	declare := func(arguments ...any) Code {
		return w.one(PutExchange{Vhost: 1, Name: "x", Type: route.Federating, Arguments: encodeTable(arguments...)}).Code
	}
	w.do(raiseTo(LevelFederation - 1)...)
	w.is("at an earlier level", declare("x-max-hops", int64(1)), CommandInvalid)
	w.do(RaiseFeatureLevel{Level: LevelFederation})
	w.is("without a limit", declare(), PreconditionFailed)
	w.is("with a text", declare("x-max-hops", "1"), PreconditionFailed)
	w.is("valid", declare("x-max-hops", int64(1)), OK)
	w.is("with another limit", declare("x-max-hops", int64(2)), PreconditionFailed)
}

func TestRestoreKeepsTheNameOfAFederatedCluster(t *testing.T) {
	upstream := PutUpstream{Vhost: 1, Name: "u", Value: `{"uri":"amqp://host"}`}
	for name, c := range map[string]struct {
		commands []Command
		level    uint16
		want     string
	}{
		"default name":  {[]Command{upstream}, feature.RestoredClusterName, `"old"`},
		"chosen name":   {[]Command{upstream, PutParameter{Name: "cluster_name", Value: `"paris"`}}, feature.RestoredClusterName, `"paris"`},
		"no upstream":   {nil, feature.RestoredClusterName, ""},
		"earlier level": {[]Command{upstream}, LevelFederation, ""},
	} {
		source, w := newHarness(t), newHarness(t)
		source.do(raiseTo(LevelFederation)...)
		source.do(append(c.commands, FoundCluster{ID: "old"})...)
		w.do(raiseTo(c.level)...)
		w.restoreFrom(source, FinishRestore{})
		w.reload()
		got, _ := w.Parameter(0, "", "cluster_name")
		w.is(name, got, c.want)
	}
}

func TestLinkHoldIsInSnapshotsAndTheHash(t *testing.T) {
	source, w := newTarget(t), newTarget(t)
	source.do(PutUpstream{Vhost: 1, Name: "u", Value: `{"uri":"amqp://"}`})
	w.restoreFrom(source, FinishRestore{HoldLinks: true})
	w.reload()
	held := stateOf(w.Machine).hash()
	w.is("held", w.LinksHeld(), true)
	w.is("release", w.one(ReleaseLinks{}).Code, OK)
	w.is("the hash has changed", stateOf(w.Machine).hash() != held, true)
	w.reload()
	w.is("second release", w.one(ReleaseLinks{}).Code, NotFound)
}
