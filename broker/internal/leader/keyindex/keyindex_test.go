package keyindex

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"testing"
)

func TestListYieldsItsSequencesInOrder(t *testing.T) {
	for seed := range uint64(50) {
		random := rand.New(rand.NewPCG(seed, 0))
		var l List
		var want []uint64
		for last := uint64(1); last < 1<<30; {
			switch random.IntN(5) {
			case 0, 1:
				last += 1 + random.Uint64N(1<<random.IntN(26))
				l.Add(last)
				want = append(want, last)
			case 2:
				sequence := 1 + random.Uint64N(last)
				l.Add(sequence)
				want = append(want, sequence)
			default:
				slices.Sort(want)
				if len(want) == 0 {
					break
				}
				if got := l.AppendLowest(nil, 1); l.First() != want[0] || got[0] != want[0] {
					t.Fatalf("seed %d: got %d and %v first, want %d", seed, l.First(), got, want[0])
				}
				l.RemoveFirst()
				want = slices.DeleteFunc(slices.Clone(want), func(s uint64) bool { return s == want[0] })
			}
			if l.Len() != len(want) {
				t.Fatalf("seed %d: got length %d, want %d", seed, l.Len(), len(want))
			}
		}
		l.Prune(func(uint64) bool { return true })
		if l.Len() != 0 || l.Bytes() != 0 {
			t.Fatalf("seed %d: an emptied list has %d sequences and %d bytes", seed, l.Len(), l.Bytes())
		}
	}
}

func TestPredictionMatchesTheTurns(t *testing.T) {
	for seed := range uint64(50) {
		random, r := rand.New(rand.NewPCG(seed, 0)), NewRotation()
		r.SetLimits(Limits{MaxUnacked: random.IntN(5)}, 0)
		for sequence := range uint64(300) {
			r.Add(ID{random.Uint64N(1 + random.Uint64N(30))}, "", sequence+1, uint8(random.IntN(2)), 0)
		}
		n := 1 + random.IntN(200)
		predicted, _ := r.Predict(n, false, 0, 0)
		var got []uint64
		for ; len(got) < n && r.Next() != 0; r.Deliver(0) {
			got = append(got, r.Next())
		}
		slices.Sort(got)
		slices.Sort(predicted)
		if !slices.Equal(got, predicted) {
			t.Fatalf("seed %d: got the deliveries %v, predicted %v", seed, got, predicted)
		}
		for _, sequence := range got {
			r.Settle(sequence, 0)
		}
		r.Prune(func(l *List) { l.PruneAll(func(uint64) bool { return true }) }, 0)
		if r.Bytes() != 0 || r.Len() != 0 || len(r.keys) != 0 {
			t.Fatalf("seed %d: an emptied rotation has %d bytes, %d messages and %d keys", seed, r.Bytes(), r.Len(), len(r.keys))
		}
	}
}

// BenchmarkMemory compares the heap of a rotation with the estimate that its budget is charged.
func BenchmarkMemory(b *testing.B) {
	const messages = 1_000_000
	heap := func() float64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return float64(m.HeapAlloc)
	}
	for _, keys := range []uint64{1, 1000, messages} {
		b.Run(fmt.Sprint("keys=", keys), func(b *testing.B) {
			for b.Loop() {
				before, r := heap(), NewRotation()
				for i := range uint64(messages) {
					r.Add(ID{i % keys}, "tenant-1", i+1, 0, 0)
				}
				b.ReportMetric((heap()-before)/messages, "heap-B/message")
				b.ReportMetric(float64(r.Bytes())/messages, "estimated-B/message")
			}
		})
	}
}
