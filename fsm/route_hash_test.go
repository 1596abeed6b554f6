package fsm

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"testing"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/rules/arguments"
	"github.com/warrenmq/warren/fsm/internal/rules/route"
)

// hashExchange returns the commands that bind one queue per weight, named by its index, to the
// consistent-hash exchange "x". The first command declares the exchange.
func hashExchange(weights ...int64) []Command {
	commands := []Command{PutExchange{Vhost: 1, Name: "x", Type: route.ConsistentHash, Durable: true}}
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
		queues = append(queues, stateOf(w.Machine).route(stateOf(w.Machine).vhosts[1].exchanges["x"], strconv.Itoa(key), nil, fromPublisher)[0].name)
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
	commands[0] = PutExchange{Vhost: 1, Name: "x", Type: route.LocalRandom, Durable: true}
	w.is("below its level", arguments.CheckExchangeType(route.LocalRandom, LevelAMQP10-1).Code, CommandInvalid)
	w.do(commands...)
	w.reload()
	counts := map[string]int{}
	for now := range int64(1000) {
		counts[stateOf(w.Machine).vhosts[1].exchanges["x"].hashing.Choose("key", nil, now).queue.name]++
	}
	// The choice is replicated behaviour: these counts must never change.
	w.is("messages", fmt.Sprint(counts), "map[0:534 1:466]")
}

func TestPluginExchangesNeedTheFeatureLevel(t *testing.T) {
	w := newHarnessAt(t, feature.PluginExchanges-1)
	for _, kind := range []string{route.ConsistentHash, route.ModulusHash, route.Deduplicating} {
		refusal := "503 COMMAND_INVALID - exchange type '" + kind + "' needs feature level 3, but the cluster is at " +
			"level 2: upgrade every node and unset --max-feature-level"
		w.expect(outcomeCase{PutExchange{Vhost: 1, Name: "x", Type: kind}, refusal},
			outcomeCase{PutExchange{Vhost: 1, Name: "x", Type: route.DelayedMessage, Arguments: encodeTable("x-delayed-type", kind)}, refusal})
	}
}
