package fsm

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/rules/route"
)

// routeShape is a family of bindings of one exchange, in which message i matches only binding i.
type routeShape struct {
	name, kind string
	binding    func(i int) (key string, arguments []any)
	message    func(i int) (key string, headers []any)
	steps      int // limit for routing one message, as a trace counts them
}

// headersShape returns a shape whose messages have the given pairs, as do its bindings unless bound
// changes them.
func headersShape(name, mode string, steps int, pairs func(i int) []any, bound func([]any) []any) routeShape {
	return routeShape{name: "headers-" + name, kind: route.Headers, steps: steps,
		binding: func(i int) (string, []any) { return "", append(bound(pairs(i)), "x-match", mode) },
		message: func(i int) (string, []any) { return "", pairs(i) }}
}

func keyShape(name, kind string, steps int, pattern, key func(i int) string) routeShape {
	return routeShape{name: name, kind: kind, steps: steps,
		binding: func(i int) (string, []any) { return pattern(i), nil },
		message: func(i int) (string, []any) { return key(i), nil }}
}

func numbered(format string) func(int) string {
	return func(i int) string { return fmt.Sprintf(format, i) }
}

// digits returns a header for each of the first n digits of i in a base.
func digits(i, base, n int) (pairs []any) {
	for place := range n {
		pairs, i = append(pairs, fmt.Sprint("d", place), int32(i%base)), i/base
	}
	return pairs
}

// whereBitIsSet keeps pair j if bit j of bits is set.
func whereBitIsSet(bits int, pairs []any) (kept []any) {
	for j := 0; j < len(pairs); j += 2 {
		if bits>>(j/2)&1 == 1 {
			kept = append(kept, pairs[j:j+2]...)
		}
	}
	return kept
}

// wildcards returns 17 words, each of them '*' or '#' by one bit of bits, and a final dot.
func wildcards(bits int) string {
	return strings.NewReplacer("0", "#.", "1", "*.").Replace(fmt.Sprintf("%017b", bits))
}

func routeShapes() []routeShape {
	same := func(pairs []any) []any { return pairs }
	tenant := func(name string, others ...any) func(int) []any {
		return func(i int) []any { return append([]any{name, fmt.Sprint(i)}, others...) }
	}
	return []routeShape{
		keyShape("direct", route.Direct, 5, numbered("order.%d.new"), numbered("order.%d.new")),
		keyShape("topic", route.Topic, 10, numbered("order.%d.*"), numbered("order.%d.new")),
		keyShape("topic-long", route.Topic, 30, numbered("%d.a.b.c.d.e.f.g.h.i"), numbered("%d.a.b.c.d.e.f.g.h.i")),
		keyShape("topic-wildcards", route.Topic, 400, func(i int) string { return wildcards(i) + fmt.Sprint(i) },
			numbered(strings.Repeat("a.", 17)+"%d")),
		headersShape("last", "all", 30, tenant("tenant", "kind", "order"), same),
		headersShape("first", "all", 30, tenant("a", "kind", "order"), same),
		headersShape("with-x", "all-with-x", 30, tenant("x-tenant", "kind", "order"), same),
		headersShape("any", "any", 10, func(i int) []any { return []any{"tenant", int64(i), "user", fmt.Sprint(i)} }, same),
		headersShape("any-with-x", "any-with-x", 10, tenant("x-tenant"), same),
		headersShape("grid", "all", 40, func(i int) []any { return digits(i, 47, 3) }, same),
		headersShape("binary-grid", "all", 250, func(i int) []any { return digits(i, 2, 17) }, same),
		headersShape("presence", "all", 30, func(i int) []any { return []any{"kind", "order", fmt.Sprint("t", i), true} },
			func(pairs []any) []any { return append(pairs[:3], nil) }),
		headersShape("many-pairs", "all", 150, tenant("tenant", digits(0, 2, 20)...), same),
		headersShape("many-headers", "all", 30, tenant("tenant", digits(0, 2, 20)...),
			func(pairs []any) []any { return pairs[:4] }),
		// Every binding has other flags, and every message has them all.
		{name: "headers-flags", kind: route.Headers, steps: 150,
			binding: func(i int) (string, []any) { return "", tenant("tenant", whereBitIsSet(i, digits(0, 2, 17))...)(i) },
			message: func(i int) (string, []any) { return "", tenant("tenant", digits(0, 2, 17)...)(i) }},
	}
}

const shapeQueues = 100

// queues returns the commands that declare the exchange "x" and the queues that the bindings use.
func (s routeShape) queues() []Command {
	all := append(raiseTo(feature.PluginExchanges), exchangeNamed("x", s.kind))
	for i := range shapeQueues {
		all = append(all, durableQueue(fmt.Sprint("q", i)))
	}
	return all
}

// bindings returns the first n bindings, spread over the given number of queues.
func (s routeShape) bindings(n, queues int) (all []Command) {
	for i := range n {
		key, arguments := s.binding(i)
		all = append(all, bindQueue("x", fmt.Sprint("q", i%queues), key, arguments...))
	}
	return all
}

func (s routeShape) publish(i int) *Publish {
	key, headers := s.message(i)
	return publishWithHeaders("x", key, headers...)
}

// routingSteps traces a message and returns the steps that it took.
func routingSteps(m *Machine, p *Publish) (Trace, int) {
	t := newTracer(p)
	t.run(stateOf(m), 0)
	return t.result, t.steps
}

func TestRoutingStepsFollowTheMatches(t *testing.T) {
	n := scaled(1000, 2000)
	if testing.Short() {
		n = 200
	}
	for _, s := range routeShapes() {
		t.Run(s.name, func(t *testing.T) {
			ascending := s.bindings(n, shapeQueues)
			shuffled := slices.Clone(ascending)
			newRoutingDice(0).Shuffle(n, func(i, j int) { shuffled[i], shuffled[j] = shuffled[j], shuffled[i] })
			for _, bindings := range [][]Command{ascending, shuffled} {
				m := New(Options{})
				mustApply(t, m, 1, append(s.queues(), bindings...)...)
				for i := 0; i < n; i += 37 {
					trace, steps := routingSteps(m, s.publish(i))
					if matched := trace.Exchanges[0].MatchedCount; matched != 1 || steps > s.steps {
						t.Fatalf("message %d matched %d bindings in %d steps, want 1 in at most %d", i, matched, steps, s.steps)
					}
				}
			}
		})
	}
}

// A message is compared once with the criteria that many bindings share.
func TestEqualCriteriaAreMatchedOnce(t *testing.T) {
	m, all := New(Options{}), []Command{durableQueue("q")}
	for i := range 1000 {
		all = append(all, bindQueue("amq.headers", "q", fmt.Sprint(i), "kind", "order", "n", int32(i%2)))
	}
	mustApply(t, m, 1, all...)
	if trace, steps := routingSteps(m, publishWithHeaders("amq.headers", "", "kind", "order", "n", int8(2))); trace.Enqueued != 0 || steps > 10 {
		t.Errorf("got %d queues in %d steps, want none in at most 10", trace.Enqueued, steps)
	}
}

// A pattern that ends in '#' costs nothing for the words that follow its match.
func TestLongKeyThatMatchesManyPatternsTakesLinearSteps(t *testing.T) {
	const n = 300
	key := make([]string, n)
	for i := range key {
		key[i] = fmt.Sprint(i + 1)
	}
	p := &Publish{Vhost: 1, Exchange: "x", Properties: properties(array("CC", strings.Join(key, ".")), 2)}
	if trace, steps := routingSteps(manyBindings(t, route.Topic, "#.N.#", n), p); trace.Enqueued != n || steps > 5*n {
		t.Errorf("got %d queues in %d steps, want %d in at most %d", trace.Enqueued, steps, n, 5*n)
	}
}

// Each exchange looks up its own few names, not each of the message's many headers.
func TestManyHeadersAtManyExchangesTakeFewSteps(t *testing.T) {
	const exchanges = 50
	m, all := New(Options{}), []Command{durableQueue("q")}
	for i := range exchanges {
		name := fmt.Sprint("x", i)
		all = append(all, exchangeNamed(name, route.Headers), bindExchange("amq.fanout", name, ""))
		for n := range int32(10) {
			all = append(all, bindQueue(name, "q", "", "d7", n), bindQueue(name, "q", "", "x-match", "any", "d9", n))
		}
	}
	mustApply(t, m, 1, all...)
	trace, steps := routingSteps(m, publishWithHeaders("amq.fanout", "", digits(0, 2, 5000)...))
	if trace.Enqueued != 1 || steps > 20*exchanges {
		t.Errorf("got %d queues in %d steps, want 1 in at most %d", trace.Enqueued, steps, 20*exchanges)
	}
}
