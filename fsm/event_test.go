package fsm

import (
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/rules/route"
)

// changes applies commands in one entry and describes the recorded changes.
func (w *harness) changes(commands ...Command) (list []string) {
	w.Helper()
	w.do(commands...)
	for _, c := range stateOf(w.Machine).events.recorded().Changes {
		list = append(list, strings.TrimSpace(c.Kind.String()+" "+c.Name))
	}
	return list
}

func eventBinding(key string) PutBinding {
	return PutBinding{Vhost: 1, Source: EventExchange, Destination: "events", Key: key}
}

func TestEventExchangeExistsFromLevel3(t *testing.T) {
	w := newHarness(t)
	exists := func() bool { return stateOf(w.Machine).eventExchange() != nil }
	w.do(raiseTo(feature.Events - 1)...)
	w.do(DeleteVhost{Name: "/"}, PutVhost{Name: "/"})
	w.is("below the level", exists(), false)
	w.do(RaiseFeatureLevel{Level: feature.Events})
	w.is("at the level", exists(), true)
	w.do(DeleteVhost{Name: "/"}, PutVhost{Name: "v"})
	w.is("publish without the vhost", w.one(PublishEvent{RoutingKey: "k"}).Code, NotFound)
	w.is("in another vhost", stateOf(w.Machine).vhostNames["v"].exchanges[EventExchange] != nil, false)
	w.do(PutVhost{Name: "/"})
	w.is("in the new vhost", exists(), true)
}

func TestOnlyBoundKindsAreRecorded(t *testing.T) {
	w := newHarness(t)
	w.do(raiseTo(feature.Events)...)
	w.is("without a binding", len(w.changes(PutQueue{Vhost: 1, Name: "events"})), 0)
	w.do(eventBinding("*.created"), eventBinding("queue.#"), eventBinding("other"))
	w.reload()
	w.do(DeleteBinding(eventBinding("*.created")))
	w.is("wanted", stateOf(w.Machine).events.recorded().Wanted, EventSet(1<<EventQueueCreated|1<<EventQueueDeleted))
	w.is("changes", w.changes(PutExchange{Vhost: 1, Name: "x", Type: route.Direct}, PutQueue{Vhost: 1, Name: "q"}),
		[]string{"queue.created q"})
	w.do(DeleteQueue{Vhost: 1, Name: "events"})
	w.is("wanted without the queue", stateOf(w.Machine).events.recorded().Wanted, EventSet(0))
}

// Field report 16: a repeated command records nothing, and deleting a vhost records its contents.
func TestChangesFollowEffects(t *testing.T) {
	w := newHarness(t)
	w.do(append(raiseTo(feature.Events), PutVhost{Name: "v"}, PutQueue{Vhost: 1, Name: "events"}, eventBinding("#"))...)
	v := stateOf(w.Machine).vhostNames["v"].number
	definition := []byte("\x0amax-lengthb\x05")
	for _, step := range []struct {
		command Command
		want    string
	}{
		{PutUser{Name: "u", Algorithm: "a", Hash: "1"}, "user.created u, user.tags.set u"},
		{PutUser{Name: "u", Algorithm: "a", Hash: "2"}, "user.password.changed u"},
		{PutUser{Name: "u", Tags: []string{"t"}}, "user.password.cleared u, user.tags.set u"},
		{PutPermission{Vhost: v, User: "u"}, "permission.created u"},
		{PutPermission{Vhost: v, User: "u", Read: "r"}, "permission.created u"},
		{PutTopicPermission{Vhost: v, User: "u", Exchange: "x"}, "topic.permission.created u"},
		{PutQueue{Vhost: v, Name: "q"}, "queue.created q"},
		{PutBinding{Vhost: v, Source: "amq.direct", Destination: "q"}, "binding.created"},
		{PutPolicy{Vhost: v, Name: "p", ApplyTo: "all", Pattern: "q", Definition: definition}, "policy.set p"},
		{PutPolicy{Vhost: v, Name: "o", ApplyTo: "queues", Pattern: "q", Definition: definition, Operator: true}, "policy.set o"},
		{PutParameter{Vhost: v, Component: "c", Name: "n", Value: "1"}, "parameter.set n"},
		{PutVhostSettings{Vhost: v, Settings: VhostSettings{Description: "d"}}, "vhost.updated v"},
		{PutLimit{Vhost: v, Name: "max-queues", Value: 9}, "vhost.limits.set limits"},
		{PutLimit{Vhost: v, Name: "max-queues", Value: -1}, "vhost.limits.cleared limits"},
		{PutLimit{Vhost: v, Name: "max-bytes", Value: 9}, "vhost.limits.set limits"},
	} {
		w.is("changes", strings.Join(w.changes(step.command), ", "), step.want)
		w.is("changes after repeating "+step.want, len(w.changes(step.command)), 0)
	}
	got := w.changes(DeleteVhost{Name: "v"})
	got = slices.DeleteFunc(got, func(s string) bool { return strings.HasPrefix(s, "exchange.deleted amq.") })
	w.is("changes", got, []string{"binding.deleted", "queue.deleted q", "exchange.deleted",
		"topic.permission.deleted u", "permission.deleted u", "parameter.cleared n", "policy.cleared p",
		"operator.policy.cleared o", "vhost.limits.cleared limits", "vhost.deleted v"})
	w.is("changes", w.changes(DeleteUser{Name: "u"}), []string{"user.deleted u"})
}

func TestNoPolicyDivertsEvents(t *testing.T) {
	w := newHarness(t)
	w.do(append(raiseTo(feature.Events), PutQueue{Vhost: 1, Name: "spy"},
		PutBinding{Vhost: 1, Source: "amq.fanout", Destination: "spy"})...)
	w.is("policy", w.one(PutPolicy{Vhost: 1, Name: "p", Pattern: "event", ApplyTo: "exchanges",
		Definition: []byte("\x12alternate-exchangeS\x00\x00\x00\x0aamq.fanout")}).Code, OK)
	w.is("routed", w.one(PublishEvent{RoutingKey: "queue.created"}).Routed, uint32(0))
}
