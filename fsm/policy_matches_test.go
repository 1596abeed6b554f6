package fsm

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"testing"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/rules/route"
)

// costlyPattern matches the names that contain a digit, with many instructions and no literal text.
func costlyPattern(digit int) string { return fmt.Sprintf(`(?!y)(?:zz){0,200}%d`, digit) }

func longName(n int) string { return fmt.Sprintf("%120d", n) }

var (
	maxLengthOne  = []byte("\x0amax-lengthI\x00\x00\x00\x01") // streams pass over it
	maxBytesOne   = []byte("\x10max-length-bytesI\x00\x00\x00\x01")
	maxUnackedOne = []byte("\x0bmax-unackedI\x00\x00\x00\x01")
)

func (w *harness) matched(c Command) Command {
	w.Helper()
	c, err := w.MatchPolicies(w.Context(), c)
	must(w, err)
	return c
}

func (w *harness) policiesByObject() map[uint64][3]string {
	all, v := map[uint64][3]string{}, stateOf(w.Machine).vhosts[1]
	for o := range stateOf(w.Machine).governed(v).All {
		first, second, operator := o.Policies.Names()
		all[o.Number] = [3]string{first, second, operator}
	}
	return all
}

// Some commands are matched before their predecessor is applied, which makes the matches stale.
func TestMatchedHasTheEffectOfItsCommand(t *testing.T) {
	for seed := range uint64(10) {
		random := rand.New(rand.NewPCG(seed, 0))
		level, definitions := uint16(feature.Matched), [][]byte{maxLengthOne, maxBytesOne}
		if seed%2 == 1 {
			level, definitions = feature.CombinedPolicies, append(definitions, maxUnackedOne, maxUnackedOne)
		}
		plain, fast := newHarnessAt(t, level), newHarnessAt(t, level)
		generate := func() Command {
			name, policy, operator := longName(random.IntN(30)), fmt.Sprint(random.IntN(4)), random.IntN(3) == 0
			switch random.IntN(6) {
			case 0:
				return PutQueue{Vhost: 1, Name: name, Durable: true}
			case 1:
				return PutQueue{Vhost: 1, Name: name, Durable: true,
					Arguments: []byte("\x0cx-queue-typeS\x00\x00\x00\x06" + []string{"quorum", "stream"}[random.IntN(2)])}
			case 2:
				return PutExchange{Vhost: 1, Name: name, Type: route.Direct}
			case 3:
				return DeletePolicy{Vhost: 1, Name: policy, Operator: operator}
			}
			return PutPolicy{Vhost: 1, Name: policy, Operator: operator, Pattern: costlyPattern(random.IntN(3)),
				Priority: random.Int64N(3), Definition: definitions[random.IntN(len(definitions))],
				ApplyTo: []string{"all", "queues", "quorum_queues", "streams", "exchanges"}[random.IntN(5)]}
		}
		for step := range 80 {
			var commands, matched []Command
			for range 1 + random.IntN(2) {
				c := generate()
				commands, matched = append(commands, c), append(matched, fast.matched(c))
			}
			fast.is("results", fast.do(matched...), plain.do(commands...))
			if step%20 == 0 {
				fast.reload()
			}
			if got, want := fast.policiesByObject(), plain.policiesByObject(); !maps.Equal(got, want) ||
				stateOf(fast.Machine).hash() != stateOf(plain.Machine).hash() {
				t.Fatalf("seed %d, step %d: got %v, want %v", seed, step, got, want)
			}
		}
	}
}

// The test removes the results, so a policy applies only where a name is matched a second time.
func TestApplyAndRestoreDoNotMatchAgain(t *testing.T) {
	w := newHarnessAt(t, feature.Matched)
	w.queue(longName(1))
	for _, c := range []Command{
		PutPolicy{Vhost: 1, Name: "p", Pattern: costlyPattern(1), ApplyTo: "all", Definition: maxLengthOne},
		PutQueue{Vhost: 1, Name: longName(11)},
		PutExchange{Vhost: 1, Name: longName(11), Type: route.Direct},
	} {
		m, ok := w.matched(c).(*Matched)
		if !ok || len(m.Matches) == 0 {
			t.Fatalf("%T was not matched in advance", c)
		}
		m.Matches = nil
		w.is("created", w.one(m).Created, true)
	}
	w.reload()
	for number, names := range w.policiesByObject() {
		w.is(fmt.Sprint("policies of object ", number), names, [3]string{})
	}
}

func TestMatchedNeedsItsFeatureLevel(t *testing.T) {
	w := newHarnessAt(t, feature.Matched-1)
	c := PutPolicy{Vhost: 1, Name: "p", Pattern: costlyPattern(1), ApplyTo: "all", Definition: maxLengthOne}
	w.is("the command below the level", w.matched(c), c)
}

func TestCompiledPatternCountsAsTopology(t *testing.T) {
	w := newHarnessAt(t, feature.Matched)
	w.one(PutLimit{Vhost: 1, Name: "max-topology-bytes", Value: 1 << 20})
	for text, want := range map[string]Code{`^\pL+$`: OK, `^\pL{900}$`: PreconditionFailed} {
		w.is(text, w.one(PutPolicy{Vhost: 1, Name: text, Pattern: text, ApplyTo: "all", Definition: maxLengthOne}).Code, want)
	}
}
