package fsm

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/rules/route"
)

// topologyDice draws a random topology, and messages for it, from a few names.
type topologyDice struct{ *rand.Rand }

const diceExchanges, diceQueues = 6, 6

func roll[T any](d topologyDice, list ...T) T { return list[d.IntN(len(list))] }

func (d topologyDice) exchange() string { return fmt.Sprint("x", d.IntN(diceExchanges)) }
func (d topologyDice) queue() string    { return fmt.Sprint("q", d.IntN(diceQueues)) }
func (d topologyDice) key() string      { return roll(d, "", "a", "a.b", "b.a.b", "1", d.queue()) }

func (d topologyDice) topology() []Command {
	all := []Command{PutVhostSettings{Vhost: 1, Settings: VhostSettings{DelayByExchange: d.IntN(2) == 0}},
		PutPolicy{Vhost: 1, Name: "p", Pattern: d.exchange(), ApplyTo: "exchanges",
			Definition: encodeTable("alternate-exchange", d.exchange())}}
	for i := range diceExchanges {
		kind := roll(d, route.Direct, route.Fanout, route.Topic, route.Topic, route.Headers, route.ConsistentHash, route.ModulusHash, route.Deduplicating)
		arguments := roll(d, nil, nil, []any{"alternate-exchange", d.exchange()}, []any{"alternate-exchange", "gone"})
		if kind == route.Deduplicating {
			arguments = append(arguments, "x-cache-size", int32(2))
		} else if d.IntN(6) == 0 {
			arguments = append(arguments, "x-deduplication-header", "x-deduplication-header")
		}
		if d.IntN(4) == 0 {
			kind, arguments = route.DelayedMessage, append(arguments, "x-delayed-type", kind)
		}
		x := exchangeNamed(fmt.Sprint("x", i), kind, arguments...)
		x.Internal = d.IntN(10) == 0
		all = append(all, x)
	}
	for i := range diceQueues {
		all = append(all, durableQueue(fmt.Sprint("q", i), roll(d, nil, nil, []any{"x-message-deduplication", true},
			[]any{"x-max-length", int32(3), "x-overflow", "reject-publish"})...))
	}
	for range d.IntN(40) { // a binding that is invalid for its exchange is refused
		b := bindQueue(d.exchange(), d.queue(), roll(d, d.key(), "#", "*.b", "#.a.#", "3"),
			roll(d, nil, []any{"h", "1"}, []any{"x-match", roll(d, "any", "all"), "h", "2", "g", nil})...)
		if d.IntN(3) == 0 {
			b.Kind, b.Destination = ToExchange, d.exchange()
		}
		all = append(all, b)
	}
	return all
}

func (d topologyDice) message(delayed bool) *Publish {
	fields := encodeTable(roll(d, nil, []any{"h", "1"}, []any{"h", "2", "g", true})...)
	if delayed {
		fields = append(fields, encodeTable("x-delay", int32(5))...)
	} else if d.IntN(2) == 0 {
		fields = append(fields, encodeTable("x-deduplication-header", int32(d.IntN(3)))...)
	}
	if d.IntN(3) == 0 {
		fields = append(fields, array(roll(d, "CC", "BCC"), d.key(), d.key())...)
	}
	return &Publish{Vhost: 1, Exchange: roll(d, "", d.exchange(), d.exchange(), d.exchange(), d.exchange()),
		RoutingKey: d.key(), Properties: properties(fields, 2), Body: []byte("m")}
}

func (w *harness) trace(p *Publish) Trace {
	w.Helper()
	trace, r := w.Trace(p, w.now)
	if r.Code != OK {
		w.Fatal(r.Message)
	}
	return trace
}

// grownQueues returns the names of the queues that the last entry added messages to.
func (w *harness) grownQueues() (names []string) {
	for _, number := range w.observed.Grown {
		names = append(names, stateOf(w.Machine).queues[number].name)
	}
	return slices.DeleteFunc(names, func(name string) bool { return !strings.HasPrefix(name, "q") })
}

// releaseDelayed releases every delayed message, and returns the queues that grew.
func (w *harness) releaseDelayed() (names []string) {
	w.now += 1_000_000
	due, err := w.ReadDue(1, w.now, 100, 1<<20)
	must(w, err)
	for _, m := range due {
		w.do(&Release{Queue: m.Queue, Sequence: m.Sequence, Message: Publish{Vhost: 1, Exchange: m.Exchange,
			RoutingKey: m.RoutingKey, Properties: m.Properties, Body: m.Body}})
		names = append(names, w.grownQueues()...)
	}
	return names
}

// fingerprint covers the replicated state, and the counts and scratch state of routing.
func (w *harness) fingerprint() string {
	checkHash(w.T, w.Machine)
	_, hash := w.Hash()
	text := fmt.Sprint(hash, w.Totals(), stateOf(w.Machine).router.round, stateOf(w.Machine).router.matcher)
	for _, x := range w.Exchanges(1) {
		e := stateOf(w.Machine).vhosts[1].exchanges[x.Name]
		text += fmt.Sprint(e.visited, e.traffic)
		for _, b := range e.from {
			if b.node != nil {
				text += fmt.Sprint(*b.node)
			}
			if b.queue != nil {
				text += fmt.Sprint(b.queue.visited)
			}
		}
	}
	return text
}

func TestTraceNamesTheQueuesThatAPublishReaches(t *testing.T) {
	seen := map[string]int{}
	for seed := range scaled[uint64](30, 200) {
		d, w := topologyDice{rand.New(rand.NewPCG(seed, 0))}, newHarnessAt(t, feature.PluginExchanges)
		w.do(d.topology()...)
		for n := range 20 {
			// Delayed messages come first, because a full queue would postpone their release.
			p, before := d.message(n == 0), w.fingerprint()
			trace := w.trace(p)
			if w.fingerprint() != before {
				t.Fatalf("seed %d, message %d: the trace changed the state", seed, n)
			}
			var now, ever []string
			for _, q := range trace.Queues {
				seen["queue "+string(q.Outcome)]++
				if q.Outcome == TraceEnqueued {
					if ever = append(ever, q.Name); !q.AfterDelay {
						now = append(now, q.Name)
					}
				}
			}
			r := w.one(p)
			got := slices.Sorted(slices.Values(w.grownQueues()))
			if !slices.Equal(got, now) || (r.Code == QueueFull) != (trace.Full > 0) {
				t.Fatalf("seed %d, message %d: the publish reached %v with %+v, but the trace is %+v", seed, n, got, r, trace)
			}
			if trace.Delay > 0 {
				got = slices.Compact(slices.Sorted(slices.Values(append(got, w.releaseDelayed()...))))
				seen["delayed"] += len(ever) - len(now)
			}
			if !slices.Equal(got, ever) || trace.Enqueued != len(ever) {
				t.Fatalf("seed %d, message %d: the message ended in %v, but the trace is %+v", seed, n, got, trace)
			}
			tallyTrace(&trace, seen)
		}
	}
	for _, what := range []string{"queue enqueued", "queue full", "queue duplicate", "delayed", "duplicate", "internal",
		"unmatched", "alternate", "alternate by policy", "repeat", route.Direct, route.Fanout, route.Topic, route.Headers, route.ConsistentHash,
		route.ModulusHash, route.Deduplicating} {
		if seen[what] == 0 {
			t.Errorf("no case covers %q", what)
		}
	}
}

func tallyTrace(trace *Trace, seen map[string]int) {
	for _, e := range trace.Exchanges {
		seen[string(e.Outcome)]++
		seen[e.RoutesAs] += e.MatchedCount
		if a := e.Alternate; a != nil && a.Taken {
			seen["alternate"]++
			seen["alternate by policy"] += len(a.Policy)
		}
		if slices.ContainsFunc(e.Bindings, func(b TracedBinding) bool { return b.Repeat }) {
			seen["repeat"]++
		}
	}
}

// manyBindings returns a machine whose exchange "x" has n bindings, each to a queue of its own.
func manyBindings(t testing.TB, kind, key string, n int) *Machine {
	m, all := New(Options{}), append(raiseTo(feature.PluginExchanges), exchangeNamed("x", kind))
	for i := range n {
		name := fmt.Sprint("q", i)
		all = append(all, durableQueue(name), bindQueue("x", name, strings.ReplaceAll(key, "N", fmt.Sprint(i+1)), "h", name))
	}
	mustApply(t, m, 1, all...)
	return m
}

func TestTraceListsAreBoundedAndItsCountsExact(t *testing.T) {
	const n = 3 * maxTracedQueues
	w := &harness{T: t, Machine: manyBindings(t, route.Fanout, "", n)}
	trace := w.trace(publishWithHeaders("x", ""))
	w.is("fanout", []any{trace.Enqueued, len(trace.Queues), len(trace.Exchanges[0].Bindings), trace.Truncated, trace.Incomplete},
		[]any{n, maxTracedQueues, maxTracedQueues, true, false})

	w.Machine = manyBindings(t, route.Direct, "N", n)
	trace = w.trace(publishWithHeaders("x", "500"))
	x := trace.Exchanges[0]
	w.is("direct", []any{x.BindingCount, x.MatchedCount, len(x.Bindings), x.Bindings[0].Destination, trace.Truncated},
		[]any{n, 1, 1 + maxTracedUnmatchedEach, "q499", true})

	w = newHarness(t)
	chain, last := []Command{durableQueue("q")}, "amq.fanout"
	for i := range 2 * maxTracedExchanges {
		next := fmt.Sprint("x", i)
		chain, last = append(chain, exchangeNamed(next, route.Fanout), bindExchange(last, next, "")), next
	}
	w.do(append(chain, bindQueue(last, "q", ""),
		bindQueue("amq.fanout", "q", "", "large", strings.Repeat("a", maxTracedArguments)))...)
	trace = w.trace(publishWithHeaders("amq.fanout", ""))
	w.is("chain", []any{trace.ExchangeCount, len(trace.Exchanges), trace.Enqueued, trace.Truncated},
		[]any{2*maxTracedExchanges + 1, maxTracedExchanges, 1, true})
	b := trace.Exchanges[0].Bindings[0]
	w.is("large arguments", []any{b.ArgumentsOmitted, len(b.Arguments)}, []any{true, 0})
}

func TestTraceStopsAtItsWorkLimit(t *testing.T) {
	w := &harness{T: t, Machine: manyBindings(t, route.Topic, "#.N", 1)}
	long := strings.Repeat("a.", maxTraceSteps) + "1"
	trace := w.trace(&Publish{Vhost: 1, Exchange: "x", Properties: properties(array("CC", long), 2)})
	w.is("trace", []any{trace.Incomplete, trace.Truncated, trace.Exchanges[0].Outcome}, []any{true, true, TraceStopped})

	var keys []any
	for i := range maxTraceKeys {
		keys = append(keys, fmt.Sprint(i))
	}
	_, r := w.Trace(&Publish{Vhost: 1, Properties: properties(array("CC", keys...), 2)}, 0)
	w.is("too many keys", r.Code, PreconditionFailed)
}

// The race detector reports a trace that writes to the state.
func TestTracesRunConcurrently(t *testing.T) {
	m := manyBindings(t, route.Topic, "#.N.*", 20)
	var group sync.WaitGroup
	for range 4 {
		group.Go(func() {
			for range 50 {
				if trace, _ := m.Trace(publishWithHeaders("x", "a.7.b"), 0); trace.Enqueued != 1 {
					t.Errorf("got %+v", trace)
				}
			}
		})
	}
	for index := range uint64(50) {
		mustApply(t, m, 2+index, publishWithHeaders("x", "a.7.b"))
	}
	group.Wait()
}

// BenchmarkTrace traces a message through an exchange with 100,000 bindings. The read lock is held
// for nearly all of that time.
func BenchmarkTrace(b *testing.B) {
	for _, c := range [][2]string{{route.Direct, "N"}, {route.Topic, "#.N.#"}, {route.Headers, ""}, {route.ConsistentHash, "N"}, {route.Fanout, ""}} {
		b.Run(c[0], func(b *testing.B) {
			m, p := manyBindings(b, c[0], c[1], 100_000), publishWithHeaders("x", "7", "h", "q7")
			for b.Loop() {
				if trace, _ := m.Trace(p, 0); trace.Enqueued == 0 || trace.Incomplete {
					b.Fatalf("got %+v", trace)
				}
			}
		})
	}
}
