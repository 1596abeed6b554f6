package fsm

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/fsm/internal/rules/route"
	"github.com/warrenmq/warren/fsm/internal/rules/route/routetest"
)

// routingDice draws bindings and messages from so few names and values that many of them match.
type routingDice struct {
	topologyDice
	routetest.Tables
}

func newRoutingDice(seed uint64) routingDice {
	d := topologyDice{rand.New(rand.NewPCG(seed, 1))}
	return routingDice{d, routetest.NewTables(d.IntN)}
}

func (d routingDice) dotted(words ...string) string {
	key := make([]string, d.IntN(6))
	for i := range key {
		key[i] = roll(d.topologyDice, words...)
	}
	return strings.Join(key, ".")
}

func (d routingDice) routingKey() string { return d.dotted("a", "a", "b", "b", "c", "", "*", "#") }

// routedTopology is a list of bindings that is searched in full for each message.
type routedTopology struct {
	kinds    map[string]string // by exchange
	bindings []PutBinding
}

func (m *routedTopology) route(exchange string, keys []string, message []byte, reached map[string]bool) {
	reached[exchange] = true
	for _, b := range m.bindings {
		if b.Source != exchange || reached[b.Destination] || !m.matches(b, keys, message) {
			continue
		}
		if reached[b.Destination] = true; b.Kind == ToExchange {
			m.route(b.Destination, keys, message, reached)
		}
	}
}

func (m *routedTopology) matches(b PutBinding, keys []string, message []byte) bool {
	switch m.kinds[b.Source] {
	case route.Headers:
		return routetest.HeadersMatch(b.Arguments, message)
	case route.Topic:
		return slices.ContainsFunc(keys, func(key string) bool { return routetest.TopicMatches(b.Key, key) })
	case route.Direct:
		return slices.Contains(keys, b.Key)
	}
	return true
}

// change applies a random change to both the machine and m.
func (m *routedTopology) change(w *harness, d routingDice, queues int) {
	exchange := func() string { return fmt.Sprint("x", d.IntN(len(m.kinds))) }
	queue := fmt.Sprint("q", d.IntN(queues))
	forget := func(name string) {
		m.bindings = slices.DeleteFunc(m.bindings, func(b PutBinding) bool { return b.Source == name || b.Destination == name })
	}
	switch n := d.IntN(200); {
	case n == 0:
		name := exchange()
		w.do(DeleteExchange{Vhost: 1, Name: name}, exchangeNamed(name, m.kinds[name]))
		forget(name)
	case n < 3:
		w.reload()
	case n < 8:
		w.do(DeleteQueue{Vhost: 1, Name: queue}, durableQueue(queue))
		forget(queue)
	case n < 50 && len(m.bindings) > 0:
		at := d.IntN(len(m.bindings))
		w.do(DeleteBinding(m.bindings[at]))
		m.bindings = slices.Delete(m.bindings, at, at+1)
	default:
		b := PutBinding{Vhost: 1, Source: exchange(), Destination: queue,
			Key: d.dotted("a", "b", "c", "", "*", "*", "#", "#"), Arguments: d.Arguments()}
		if d.IntN(12) == 0 {
			b.Kind, b.Destination = ToExchange, exchange()
		}
		if w.one(b).Created {
			m.bindings = append(m.bindings, b)
		}
	}
}

// compare routes a random message through both the machine and m, and returns the number of queues.
func (m *routedTopology) compare(w *harness, d routingDice) int {
	keys, fields := []string{d.routingKey()}, d.Fields(20)
	if d.IntN(4) == 0 {
		keys = append(keys, d.routingKey(), d.routingKey())
		fields = slices.Concat(array("CC", keys[1]), fields, array("BCC", keys[2]))
	}
	name, message, reached := fmt.Sprint("x", d.IntN(len(m.kinds))), properties(fields, 2), map[string]bool{}
	m.route(name, keys, message, reached)
	maps.DeleteFunc(reached, func(name string, _ bool) bool { return m.kinds[name] != "" })

	var got []string
	e := stateOf(w.Machine).vhosts[1].exchanges[name]
	for _, q := range stateOf(w.Machine).route(e, keys[0], message, fromPublisher) {
		got = append(got, q.name)
	}
	if want := slices.Sorted(maps.Keys(reached)); !slices.Equal(slices.Sorted(slices.Values(got)), want) {
		w.Fatalf("keys %q and headers %q at %s reach %v, want %v", keys, fields, name, got, want)
	}
	if e.routes == route.Headers { // the exchange's own queues come first, in the order of their bindings
		var want []string
		for _, b := range e.from {
			if b.queue != nil && routetest.HeadersMatch(b.arguments, message) && !slices.Contains(want, b.queue.name) {
				want = append(want, b.queue.name)
			}
		}
		w.is("order", slices.Equal(got[:len(want)], want), true)
	}
	w.is("traced queues", w.trace(&Publish{Vhost: 1, Exchange: name, RoutingKey: keys[0], Properties: message}).Enqueued, len(got))
	return len(got)
}

func TestIndexedRoutingEqualsTheNaiveMatcher(t *testing.T) {
	const queues = 100
	seeds := scaled[uint64](7, 14)
	if testing.Short() {
		seeds = 1
	}
	for _, kinds := range [][]string{{route.Headers}, {route.Topic}, {route.Headers, route.Topic, route.Headers, route.Topic, route.Direct, route.Fanout}} {
		for seed := range seeds {
			t.Run(fmt.Sprint(strings.Join(kinds, "-"), "/", seed), func(t *testing.T) {
				d, w := newRoutingDice(seed), newHarnessAt(t, uint16(seed)%(MaxFeatureLevel()+1))
				m := routedTopology{kinds: map[string]string{}}
				for i, kind := range kinds {
					m.kinds[fmt.Sprint("x", i)] = kind
					w.do(exchangeNamed(fmt.Sprint("x", i), kind))
				}
				for i := range queues {
					w.queue(fmt.Sprint("q", i))
				}
				routed := 0
				for range 150 {
					m.change(w, d, queues)
					m.change(w, d, queues)
					routed += m.compare(w, d)
					checkRoutingIndexes(t, stateOf(w.Machine))
				}
				w.is("some message was routed", routed > 0, true)
				for _, b := range m.bindings {
					w.do(DeleteBinding(b))
				}
				w.is("bindings left", w.Totals().Bindings, 0)
				checkRoutingIndexes(t, stateOf(w.Machine))
			})
		}
	}
}

// checkRoutingIndexes checks that the headers and topic indexes hold exactly the bindings of their
// exchanges, without empty nodes.
func checkRoutingIndexes(t *testing.T, s *state) {
	t.Helper()
	for _, e := range s.vhosts[1].exchanges {
		indexed := len(e.from)
		var err error
		if e.headers != nil {
			var added []*route.Criteria[*binding]
			for _, b := range e.from {
				added = append(added, b.criteria)
			}
			indexed, err = e.headers.Verify(added)
		} else if e.topic != nil {
			indexed, err = e.topic.Verify()
		}
		if err != nil || indexed != len(e.from) {
			t.Fatalf("exchange %s has %d bindings, its index has %d, error %v", e.name, len(e.from), indexed, err)
		}
	}
}
