package fsm

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

// checkCatalogs compares the listings and totals of each vhost with what a visit of all its objects
// finds.
func checkCatalogs(t *rapid.T, m *Machine) {
	same := func(what string, got, want any) {
		t.Helper()
		if !reflect.DeepEqual(got, want) {
			t.Fatalf("%s:\n got %+v\nwant %+v", what, got, want)
		}
	}
	for number, v := range stateOf(m).vhosts {
		var queues []QueueInfo
		var exchanges, declared []ExchangeInfo
		totals, overLength := VhostTotals{Queues: len(v.queues), Exchanges: len(v.exchanges)}, 0
		for _, name := range slices.Sorted(maps.Keys(v.queues)) {
			q := v.queues[name]
			queues, totals.Messages = append(queues, q.info()), totals.Messages+q.messages.Len()
			if q.stream != nil {
				totals.Retained += q.messages.Len()
			}
			if q.rules.Length >= 0 && q.messages.Len() > uint64(q.rules.Length) {
				overLength++
			}
		}
		delayed := m.Delayed(number)
		for _, name := range slices.Sorted(maps.Keys(v.exchanges)) {
			exchanges = append(exchanges, v.exchanges[name].info())
			if name != "" && !strings.HasPrefix(name, "amq.") {
				declared = append(declared, v.exchanges[name].info())
			}
			same("delayed by "+name, m.DelayedBy(number, name), delayed[name])
		}
		for _, n := range delayed {
			totals.Delayed += n
		}
		same("queues", m.Queues(number), queues)
		same("exchanges", m.Exchanges(number), exchanges)
		same("declared exchanges", allRows(m.ListDeclaredExchanges(number)), declared)
		same("totals", m.VhostTotals(number), totals)
		same("queues over their length", len(v.catalog.overLength), overLength)
		checkBindingListings(m, v, same)
	}
}

func checkBindingListings(m *Machine, v *vhost, same func(what string, got, want any)) {
	var all []BindingInfo
	for _, b := range v.bindings {
		all = append(all, b.info())
	}
	slices.SortFunc(all, func(a, b BindingInfo) int {
		return cmp.Or(cmp.Compare(a.Source, b.Source), cmp.Compare(a.Destination, b.Destination),
			cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Key, b.Key), slices.Compare(a.Arguments, b.Arguments))
	})
	same("bindings", m.Bindings(v.number), all)
	if len(all) == 0 {
		return
	}
	b := all[stateOf(m).index%uint64(len(all))]
	var from, to, between, withKey []BindingInfo
	for _, other := range all {
		if other.Source == b.Source {
			from = append(from, other)
		}
		if other.Kind != b.Kind || other.Destination != b.Destination {
			continue
		}
		if to = append(to, other); other.Source == b.Source {
			if between = append(between, other); other.Key == b.Key {
				withKey = append(withKey, other)
			}
		}
	}
	same("bindings from", allRows(m.ListBindingsFrom(v.number, b.Source)), from)
	same("bindings to", allRows(m.ListBindingsTo(v.number, b.Kind, b.Destination)), to)
	same("bindings between", allRows(m.ListBindingsBetween(v.number, b.Source, b.Kind, b.Destination, nil)), between)
	same("bindings with key", allRows(m.ListBindingsBetween(v.number, b.Source, b.Kind, b.Destination, &b.Key)), withKey)
}

func TestListingsKeepTheirObjectsAndHoldNoLock(t *testing.T) {
	w := newHarness(t)
	var names []string
	for i := range 2*scanBatch + 1 {
		names = append(names, fmt.Sprintf("q%04d", i))
		w.queue(names[i])
	}
	last := names[len(names)-1]
	w.do(PutBinding{Vhost: 1, Source: "amq.direct", Destination: last})
	listing, definitions := w.ListQueues(1, nil), w.Definitions("/")
	var listed []string
	for q := range listing.Range(0, listing.Len()) {
		if listed = append(listed, q.Name); len(listed) == 1 { // these would deadlock under the lock
			w.queue("a")
			w.publish(names[scanBatch], "m")
			w.do(DeleteQueue{Vhost: 1, Name: last})
		}
		w.is("has a message", q.Messages == 1, q.Name == names[scanBatch])
	}
	w.is("listed", listed, names)
	w.is("defined queues", len(slices.Collect(definitions.Vhosts[0].Queues())), len(names))
	w.is("defined bindings", len(slices.Collect(definitions.Vhosts[0].Bindings())), 1)
}
