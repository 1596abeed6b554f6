package fsm

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"testing"

	"pgregory.net/rapid"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
)

// hashExchange returns the commands that bind one queue per weight, named by its index, to the
// consistent-hash exchange "x". The first command declares the exchange.
func hashExchange(weights ...int64) []Command {
	commands := []Command{PutExchange{Vhost: 1, Name: "x", Type: consistentHash, Durable: true}}
	for i := range weights {
		commands = append(commands, durableQueue(strconv.Itoa(i)))
	}
	for i, weight := range weights {
		commands = append(commands, PutBinding{Vhost: 1, Source: "x", Destination: strconv.Itoa(i), Key: fmt.Sprint(weight)})
	}
	return commands
}

// shards returns the queue that the exchange "x" chooses for each of n keys.
func (w *harness) shards(n int) (queues []string) {
	for key := range n {
		queues = append(queues, w.state.route(w.state.vhosts[1].exchanges["x"], strconv.Itoa(key), nil, fromPublisher)[0].name)
	}
	return queues
}

func newHarnessAt(t *testing.T, level uint16) *harness {
	w := newHarness(t)
	w.do(raiseTo(level)...)
	return w
}

func TestHashSharesFollowTheWeights(t *testing.T) {
	const keys = 40_000
	for _, weights := range [][]int64{{1, 1, 1}, {1, 2, 7, 30}, {math.MaxInt64, math.MaxInt64 / 3, 1}, slices.Repeat([]int64{10}, 200)} {
		w := newHarnessAt(t, feature.PluginExchanges)
		w.do(hashExchange(weights...)...)
		counts, total := map[string]float64{}, 0.0
		for _, q := range w.shards(keys) {
			counts[q]++
		}
		for _, weight := range weights {
			total += float64(weight)
		}
		for i, weight := range weights {
			if got, want := counts[strconv.Itoa(i)], keys*float64(weight)/total; math.Abs(got-want) > 4.5*math.Sqrt(want) {
				t.Errorf("queue %d of %d has %.0f keys, want about %.0f", i, len(weights), got, want)
			}
		}
	}
}

func TestHashChoiceIsStable(t *testing.T) {
	w, reversed := newHarnessAt(t, feature.PluginExchanges), newHarnessAt(t, feature.PluginExchanges)
	commands := hashExchange(3, 1, 4, 1, 5)
	w.do(commands...)
	before := w.shards(2000)
	// The choice is replicated behaviour: this list must never change.
	w.is("first keys", fmt.Sprint(before[:16]), "[0 3 2 3 2 4 2 3 4 0 3 4 2 4 0 4]")
	slices.Reverse(commands[1:6])
	slices.Reverse(commands[6:])
	reversed.do(commands...)
	reversed.reload()
	w.is("equal after another order and a restore", slices.Equal(reversed.shards(2000), before), true)

	binding := PutBinding{Vhost: 1, Source: "x", Destination: "2", Key: "4"}
	w.do(DeleteBinding(binding))
	for key, q := range w.shards(2000) {
		if q == "2" || q != before[key] && before[key] != "2" {
			t.Fatalf("key %d moved from queue %s to %s when queue 2 was unbound", key, before[key], q)
		}
	}
	w.do(binding, PutBinding{Vhost: 1, Source: "x", Destination: "2", Key: "1"})
	w.is("equal after binding again", slices.Equal(w.shards(2000), before), true)
}

func TestLocalRandomSpreadsOneKey(t *testing.T) {
	w, commands := newHarnessAt(t, LevelAMQP10), hashExchange(1, 9)
	commands[0] = PutExchange{Vhost: 1, Name: "x", Type: localRandom, Durable: true}
	w.is("below its level", newHarnessAt(t, LevelAMQP10-1).state.checkExchangeType(localRandom).Code, CommandInvalid)
	w.do(commands...)
	w.reload()
	counts := map[string]int{}
	for now := range int64(1000) {
		counts[w.state.vhosts[1].exchanges["x"].hashing.choose("key", nil, now).queue.name]++
	}
	// The choice is replicated behaviour: these counts must never change.
	w.is("messages", fmt.Sprint(counts), "map[0:534 1:466]")
}

func TestDistanceIsALogarithm(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		x := rapid.Uint32().Draw(t, "x")
		want := -math.Log2(1-float64(x)/(1<<32)) * (1 << 32)
		if got := distance(x); got < uint64(x) || math.Abs(float64(got)-want) > 2 {
			t.Fatalf("distance(%d) = %d, want %.1f", x, got, want)
		}
	})
}

func TestPluginExchangesNeedTheFeatureLevel(t *testing.T) {
	w := newHarnessAt(t, feature.PluginExchanges-1)
	for _, kind := range []string{consistentHash, modulusHash, deduplicating} {
		refusal := "503 COMMAND_INVALID - exchange type '" + kind + "' needs feature level 3, but the cluster is at " +
			"level 2: upgrade every node and unset --max-feature-level"
		w.expect(outcomeCase{PutExchange{Vhost: 1, Name: "x", Type: kind}, refusal},
			outcomeCase{PutExchange{Vhost: 1, Name: "x", Type: delayedMessage, Arguments: encodeTable("x-delayed-type", kind)}, refusal})
	}
}

func BenchmarkRouteHash(b *testing.B) {
	for _, n := range []int{4, 100, 5000} {
		b.Run(strconv.Itoa(n), func(b *testing.B) {
			h, e := new(hashRouter), &exchange{routes: consistentHash}
			for i := range n {
				h.add(&binding{source: e, queue: &queue{name: strconv.Itoa(i)}, key: "1000000"})
			}
			for i := 0; b.Loop(); i++ {
				h.choose(strconv.Itoa(i), nil, 0)
			}
		})
	}
}

// FuzzHashKey checks that any properties and weight lead to the only binding.
func FuzzHashKey(f *testing.F) {
	f.Add(properties(encodeTable("h", int32(5)), 2), "10")
	f.Add([]byte{0x04, 0xc0, 1, 'c', 1, 'm', 0, 0, 0, 0, 0, 0, 0}, "-0")
	f.Fuzz(func(t *testing.T, message []byte, key string) {
		if weight, r := parseWeight(key); (weight > 0) != (r.Code == OK) {
			t.Fatalf("key %q has weight %d and result %+v", key, weight, r)
		}
		header := "h"
		routers := []*hashRouter{{header: &header}}
		for _, property := range hashProperties {
			routers = append(routers, &hashRouter{property: property})
		}
		b := &binding{source: &exchange{}, queue: &queue{}}
		for _, h := range routers {
			if h.add(b); h.choose(key, message, 0) != b {
				t.Fatalf("properties %q reach no binding", message)
			}
		}
	})
}
