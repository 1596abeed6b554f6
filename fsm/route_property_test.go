package fsm

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/fsm/internal/table"
)

// naiveHeaders is the reference definition of headers matching, for valid arguments.
func naiveHeaders(arguments, properties []byte) bool {
	wanted, _ := table.Parse(arguments, nil)
	headers, mode := table.Headers(properties, nil), "all"
	if f := table.Find(wanted, "x-match"); f != nil {
		mode = string(f.Value)
	}
	asked, met := 0, 0
	for _, want := range wanted {
		if want.Name == "x-match" || strings.HasPrefix(want.Name, "x-") && !strings.HasSuffix(mode, "-with-x") {
			continue
		}
		asked++
		if have := table.Find(headers, want.Name); have != nil && (want.Tag == 'V' || want.Equal(have)) {
			met++
		}
	}
	if strings.HasPrefix(mode, "any") {
		return met > 0
	}
	return met == asked
}

// headersMatch reports whether an index with one binding routes a message.
func headersMatch(arguments, properties []byte) bool {
	var index headersIndex
	var r router
	index.add(&binding{arguments: arguments})
	r.parseHeaders(properties)
	return len(r.matchHeaders(&index)) > 0
}

// encodedValues has every type of value, with equal values in different encodings.
var encodedValues = []string{
	"V", "S\x00\x00\x00\x011", "b\x01", "t\x01", "S\x00\x00\x00\x00", "x\x00\x00\x00\x011", "t\x02", "t\x00",
	"B\x01", "s\x00\x01", "u\x00\x01", "I\x00\x00\x00\x01", "i\x00\x00\x00\x01", // 1
	"l\x00\x00\x00\x00\x00\x00\x00\x01", "L\x00\x00\x00\x00\x00\x00\x00\x01", "T\x00\x00\x00\x00\x00\x00\x00\x01",
	"b\xff", "s\xff\xff", "I\xff\xff\xff\xff", "L\xff\xff\xff\xff\xff\xff\xff\xff", // -1
	"B\xff", "u\x00\xff", "u\xff\xff", "i\xff\xff\xff\xff", "b\x00",
	"f\x3f\x80\x00\x00", "d\x3f\xf0\x00\x00\x00\x00\x00\x00", // 1.0
	"f\x3d\xcc\xcc\xcd", "d\x3f\xb9\x99\x99\x99\x99\x99\x9a", // 0.1, which differs by width
	"f\x00\x00\x00\x00", "f\x80\x00\x00\x00", "d\x80\x00\x00\x00\x00\x00\x00\x00", // 0 and -0
	"f\x7f\x80\x00\x00", "d\x7f\xf0\x00\x00\x00\x00\x00\x00", // infinity
	"f\x7f\xc0\x00\x00", "d\x7f\xf8\x00\x00\x00\x00\x00\x00", // NaN
	"D\x00\x00\x00\x00\x01", "D\x01\x00\x00\x00\x0a", "A\x00\x00\x00\x00", "F\x00\x00\x00\x00",
	"A\x00\x00\x00\x02b\x01", "A\x00\x00\x00\x02B\x01", "F\x00\x00\x00\x03\x01aV", "F\x00\x00\x00\x04\x01ab\x01",
}

func TestHeadersCompareEveryPairOfValuesLikeTheNaiveMatcher(t *testing.T) {
	for _, mode := range []string{"all", "any"} {
		for _, want := range encodedValues {
			for _, have := range encodedValues {
				arguments := append(encodeTable("x-match", mode), "\x01h"+want...)
				message := properties([]byte("\x01h"+have), 2)
				if got := headersMatch(arguments, message); got != naiveHeaders(arguments, message) {
					t.Errorf("%s of %q matches %q: %v", mode, want, have, got)
				}
			}
		}
	}
}

// routingDice draws bindings and messages from so few names and values that many of them match.
type routingDice struct {
	topologyDice
	names, values []string
}

func newRoutingDice(seed uint64) routingDice {
	d := routingDice{topologyDice: topologyDice{rand.New(rand.NewPCG(seed, 1))}}
	d.names = strings.Split("a,x-a,ab,,b,c,d,e,f,g,h,i", ",")[:2+d.IntN(11)]
	d.values = []string{"V"}
	for range 1 + d.IntN(4) {
		d.values = append(d.values, roll(d.topologyDice, encodedValues...))
	}
	return d
}

// fields returns up to limit fields, whose names may repeat.
func (d routingDice) fields(limit int) (b []byte) {
	for range d.IntN(limit + 1) {
		name := roll(d.topologyDice, d.names...)
		b = append(append(b, byte(len(name))), name+roll(d.topologyDice, d.values...)...)
	}
	return b
}

func (d routingDice) arguments() []byte {
	b := d.fields(5)
	for range d.IntN(3) {
		b = append(b, encodeTable("x-match", roll(d.topologyDice, "all", "all-with-x", "all", "any", "any-with-x"))...)
	}
	return b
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
	case headers:
		return naiveHeaders(b.Arguments, message)
	case topic:
		return slices.ContainsFunc(keys, func(key string) bool { return modelTopic(modelWords(b.Key), modelWords(key)) })
	case direct:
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
			Key: d.dotted("a", "b", "c", "", "*", "*", "#", "#"), Arguments: d.arguments()}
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
	keys, fields := []string{d.routingKey()}, d.fields(20)
	if d.IntN(4) == 0 {
		keys = append(keys, d.routingKey(), d.routingKey())
		fields = slices.Concat(array("CC", keys[1]), fields, array("BCC", keys[2]))
	}
	name, message, reached := fmt.Sprint("x", d.IntN(len(m.kinds))), properties(fields, 2), map[string]bool{}
	m.route(name, keys, message, reached)
	maps.DeleteFunc(reached, func(name string, _ bool) bool { return m.kinds[name] != "" })

	var got []string
	e := w.state.vhosts[1].exchanges[name]
	for _, q := range w.state.route(e, keys[0], message, fromPublisher) {
		got = append(got, q.name)
	}
	if want := slices.Sorted(maps.Keys(reached)); !slices.Equal(slices.Sorted(slices.Values(got)), want) {
		w.Fatalf("keys %q and headers %q at %s reach %v, want %v", keys, fields, name, got, want)
	}
	if e.routes == headers { // the exchange's own queues come first, in the order of their bindings
		var want []string
		for _, b := range e.from {
			if b.queue != nil && naiveHeaders(b.arguments, message) && !slices.Contains(want, b.queue.name) {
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
	for _, kinds := range [][]string{{headers}, {topic}, {headers, topic, headers, topic, direct, fanout}} {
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
					checkRoutingIndexes(t, w.state)
				}
				w.is("some message was routed", routed > 0, true)
				for _, b := range m.bindings {
					w.do(DeleteBinding(b))
				}
				w.is("bindings left", w.Totals().Bindings, 0)
				checkRoutingIndexes(t, w.state)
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
		if e.headers != nil {
			indexed = checkHeadersNode(t, &e.headers.all) + checkAnyLinks(t, e)
		} else if e.topic != nil {
			indexed = checkTopicNode(t, e.topic)
		}
		if indexed != len(e.from) {
			t.Fatalf("exchange %s has %d bindings, but its index has %d", e.name, len(e.from), indexed)
		}
	}
}

func checkHeadersNode(t *testing.T, n *headersNode) (bindings int) {
	for i, c := range n.criteria {
		repeated := slices.ContainsFunc(n.criteria[:i], func(o *criteria) bool { return slices.Equal(o.conditions, c.conditions) })
		if c.node != n || len(c.bindings) == 0 || repeated || n.children.oldest(c.conditions) != "" {
			t.Fatalf("criteria %q do not belong in node %q", c.conditions, n.condition)
		}
		bindings += len(c.bindings)
	}
	for _, child := range n.children.values {
		bindings += checkHeadersNode(t, child)
	}
	if n.parent != nil && bindings == 0 || len(n.criteria) > maxNodeCriteria || len(n.children.names) > len(n.children.values) {
		t.Fatalf("node %q has %d bindings: %+v", n.condition, bindings, n)
	}
	return bindings
}

func checkAnyLinks(t *testing.T, e *exchange) (bindings int) {
	links := 0
	for _, b := range e.from {
		if b.criteria.any {
			bindings, links = bindings+1, links+len(b.criteria.conditions)
		}
	}
	for _, l := range e.headers.any.values {
		for ; l != nil; l = l.next {
			links--
		}
	}
	if links != 0 {
		t.Fatalf("exchange %s lacks %d links", e.name, links)
	}
	return bindings
}

func checkTopicNode(t *testing.T, n *topicNode) int {
	bindings := len(n.bindings)
	for _, child := range append(slices.Collect(maps.Values(n.children)), n.first, n.star, n.hash) {
		if child != nil {
			bindings += checkTopicNode(t, child)
		}
	}
	if n.parent != nil && bindings == 0 {
		t.Fatalf("node %q has no bindings", n.word)
	}
	return bindings
}

// FuzzHeadersIndex adds one binding and its variations, each without one field, among random ones,
// and compares the matches before and after it removes half of them.
func FuzzHeadersIndex(f *testing.F) {
	f.Add(uint64(0), encodeTable("a", nil, "a", int8(1), "b", "1"), encodeTable("a", int64(1), "b", "1", "a", "2"))
	f.Add(uint64(1), encodeTable("x-match", "any-with-x", "x-a", true, "", nil), []byte("\x03x-at\x02\x01bS\x00"))
	f.Fuzz(func(t *testing.T, seed uint64, arguments, fields []byte) {
		d, message := newRoutingDice(seed), properties(fields, 2)
		all := [][]byte{arguments}
		parsed, _ := table.Parse(arguments, nil)
		for omitted := range min(len(parsed), 20) {
			var variation []byte
			for _, field := range slices.Delete(slices.Clone(parsed), omitted, omitted+1) {
				variation = field.Append(variation)
			}
			all = append(all, variation, d.arguments(), append(d.fields(2), variation...))
		}
		var index headersIndex
		var list bindingList
		for _, arguments := range all {
			b := &binding{arguments: arguments}
			if index.add(b); b.criteria != nil {
				list.add(b, listFrom)
			}
		}
		for len(list) > 0 {
			var r router
			var want []int
			for i, b := range list {
				if naiveHeaders(b.arguments, message) {
					want = append(want, i)
				}
			}
			r.parseHeaders(message)
			if got := r.matchHeaders(&index); !slices.Equal(got, want) {
				t.Fatalf("bindings %v match, want %v", got, want)
			}
			for keep := len(list) / 2; len(list) > keep; {
				b := list[d.IntN(len(list))]
				index.remove(b)
				list.remove(b, listFrom)
			}
		}
		checkHeadersNode(t, &index.all)
	})
}

func FuzzTopicMatch(f *testing.F) {
	f.Add("#.*.#.a.#", "b.a")
	f.Add("*..#.#", ".")
	f.Fuzz(func(t *testing.T, pattern, key string) {
		// The reference takes exponential time, so it gets the first words only.
		first := func(key string) string { return strings.Join(modelWords(key)[:min(10, len(modelWords(key)))], ".") }
		pattern, key = first(pattern), first(key)
		if got := topicMatches(pattern, key); got != modelTopic(modelWords(pattern), modelWords(key)) {
			t.Fatalf("%q matches %q: %v", pattern, key, got)
		}
	})
}
