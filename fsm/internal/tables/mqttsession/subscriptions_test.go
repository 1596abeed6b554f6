package mqttsession

import (
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/fsm/internal/command"
	"github.com/warrenmq/warren/protocol/mqtt/topic"
)

func TestSubscriptionsAgreeWithAMap(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	levels := func(words ...string) string {
		list := make([]string, 1+random.IntN(5))
		for i := range list {
			list[i] = words[random.IntN(len(words))]
		}
		return strings.Join(list, "/")
	}
	var s Session
	model := map[string]command.MQTTSubscription{}
	for step := range 300 {
		var added []command.MQTTSubscription
		var filters []string
		for range random.IntN(80) {
			if filter := levels("", "a", "a!", "ab", "$share", "*", "+", "+", "#"); topic.ValidFilter(filter) {
				added, filters = append(added, command.MQTTSubscription{Filter: filter, ID: random.Uint32N(9)}), append(filters, filter)
			}
		}
		if step%3 == 2 {
			s.Unsubscribe(filters)
			maps.DeleteFunc(model, func(filter string, _ command.MQTTSubscription) bool { return slices.Contains(filters, filter) })
		} else {
			s.Subscribe(added)
			for _, x := range added {
				model[x.Filter] = x
			}
		}
		var fresh Session
		var got, want []string
		name := levels("", "a", "a!", "ab", "$share", "*") + "/a"[:2*random.IntN(2)]
		if name == "" {
			continue
		}
		for _, filter := range slices.Sorted(maps.Keys(model)) {
			fresh.Subscriptions = append(fresh.Subscriptions, model[filter])
			if !topic.IsShared(filter) && topic.Match(filter, name) {
				want = append(want, filter)
			}
		}
		s.Subscriptions.Match(name, new(1000), func(x *command.MQTTSubscription) { got = append(got, x.Filter) })
		slices.Sort(got)
		if !slices.Equal(got, want) {
			t.Fatalf("%q matches %q, want %q", name, got, want)
		}
		if a, b := s.Row(), fresh.Row(); a.Hash != b.Hash || a.Usage != b.Usage || !slices.Equal(s.Subscriptions, fresh.Subscriptions) {
			t.Fatalf("step %d: the session differs from one that is loaded", step)
		}
	}
	if len(model) <= MaxChained {
		t.Errorf("%d subscriptions do not test the sum of hashes", len(model))
	}
}
