package dispatch

import (
	"math/rand/v2"
	"slices"
	"testing"
)

func TestPendingSetMatchesASortedList(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	var set pendingSet
	var want []uint64
	for next := uint64(1); next < 20_000; {
		if random.IntN(40) >= len(want) {
			next += 1 + random.Uint64N(3)
			set.add(next)
			want = append(want, next)
		} else {
			at := random.IntN(len(want))
			set.remove(want[at])
			set.remove(want[at])
			want = slices.Delete(want, at, at+1)
		}
		probe, skipped := next-random.Uint64N(min(next, 50)), random.IntN(len(want)+1)
		first, ok := set.firstExcept(want[:skipped])
		if set.has(probe) != slices.Contains(want, probe) || ok != (skipped < len(want)) || ok && first != want[skipped] {
			t.Fatalf("the set is %v, want %v", set.list, want)
		}
		if len(set.list) > 2*len(want) {
			t.Fatalf("%d entries for %d members", len(set.list), len(want))
		}
	}
}
