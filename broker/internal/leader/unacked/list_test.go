package unacked

import (
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/warrenmq/warren/broker/internal/leader/dispatch"
	"github.com/warrenmq/warren/broker/internal/test/testenv"
)

func init() { testenv.FixSeed() }

// List behaves like a sorted map under random adds, takes and put-backs.
func TestListIsASortedMap(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		disp := &dispatch.Dispatcher{}
		var o List
		model := map[uint64]uint64{}
		var last uint64
		var requeued []Delivery
		for range rapid.IntRange(1, 60).Draw(t, "steps") {
			switch rapid.IntRange(0, 3).Draw(t, "step") {
			case 0:
				for range rapid.IntRange(1, 300).Draw(t, "deliveries") {
					last += uint64(rapid.SampledFrom([]int{1, 1, 1, 50}).Draw(t, "gap"))
					o.Add(Delivery{Tag: last, Dispatcher: disp, Sequence: last * 10})
					model[last] = last * 10
				}
			case 1, 2:
				from := rapid.Uint64Range(0, last+2).Draw(t, "from")
				to := from + rapid.SampledFrom([]uint64{0, 1, 10, 1 << 40}).Draw(t, "length")
				var want []uint64
				for _, tag := range slices.Sorted(maps.Keys(model)) {
					if from <= tag && tag <= to {
						want = append(want, tag)
						delete(model, tag)
					}
				}
				var got []uint64
				n := o.Take(from, to, func(e Delivery) {
					if e.Sequence != e.Tag*10 {
						t.Fatalf("tag %d has sequence %d", e.Tag, e.Sequence)
					}
					got = append(got, e.Tag)
					requeued = append(requeued, e)
				})
				if n != len(want) || !slices.Equal(got, want) {
					t.Fatalf("take(%d, %d) = %v, want %v", from, to, got, want)
				}
			case 3:
				o.PutBack(requeued)
				for _, e := range requeued {
					model[e.Tag] = e.Sequence
				}
				requeued = nil
			}
			var tags []uint64
			for e := range o.All {
				tags = append(tags, e.Tag)
			}
			if o.n != len(model) || !slices.Equal(tags, slices.Sorted(maps.Keys(model))) {
				t.Fatalf("got %d deliveries %v, want %v", o.n, tags, slices.Sorted(maps.Keys(model)))
			}
			if len(o.list) > 2*o.n+maxExtraTombstones {
				t.Fatalf("%d entries for %d deliveries", len(o.list), o.n)
			}
		}
	})
}

// BenchmarkAckInOrder delivers and acknowledges one by one behind a message that is never
// acknowledged.
func BenchmarkAckInOrder(b *testing.B) {
	var o List
	disp := &dispatch.Dispatcher{}
	o.Add(Delivery{Tag: 1, Dispatcher: disp})
	b.ReportAllocs()
	for tag := uint64(2); b.Loop(); tag++ {
		o.Add(Delivery{Tag: tag, Dispatcher: disp})
		o.Take(tag, tag, func(Delivery) {})
	}
}
