package broker

import (
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/warrenmq/warren/broker/internal/dispatch"
)

// outstanding behaves like a sorted map under random adds, takes and put-backs.
func TestOutstandingIsASortedMap(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		disp := &dispatch.Dispatcher{}
		var o outstanding
		model := map[uint64]uint64{}
		var last uint64
		var requeued []entry
		for range rapid.IntRange(1, 60).Draw(t, "steps") {
			switch rapid.IntRange(0, 3).Draw(t, "step") {
			case 0:
				for range rapid.IntRange(1, 300).Draw(t, "deliveries") {
					last += uint64(rapid.SampledFrom([]int{1, 1, 1, 50}).Draw(t, "gap"))
					o.add(last, unacked{dispatcher: disp, sequence: last * 10})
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
				n := o.take(from, to, func(e entry) {
					if e.sequence != e.tag*10 {
						t.Fatalf("tag %d has sequence %d", e.tag, e.sequence)
					}
					got = append(got, e.tag)
					requeued = append(requeued, e)
				})
				if n != len(want) || !slices.Equal(got, want) {
					t.Fatalf("take(%d, %d) = %v, want %v", from, to, got, want)
				}
			case 3:
				o.putBack(requeued)
				for _, e := range requeued {
					model[e.tag] = e.sequence
				}
				requeued = nil
			}
			var tags []uint64
			for e := range o.all {
				tags = append(tags, e.tag)
			}
			if o.n != len(model) || !slices.Equal(tags, slices.Sorted(maps.Keys(model))) {
				t.Fatalf("got %d deliveries %v, want %v", o.n, tags, slices.Sorted(maps.Keys(model)))
			}
			if len(o.list) > 2*o.n+outstandingSlack {
				t.Fatalf("%d entries for %d deliveries", len(o.list), o.n)
			}
		}
	})
}

// Clients batch acknowledgements, so one duplicate must not fail the others.
func TestUnknownRangeDoesNotFailOthers(t *testing.T) {
	ch := &Channel{lastTag: 5}
	for tag := uint64(2); tag <= 5; tag++ {
		ch.unacked.add(tag, unacked{dispatcher: &dispatch.Dispatcher{}})
	}
	var taken deliverySet
	unknown, err := ch.takeRanges([]Range{{1, 1}, {3, 3}, {5, 5}}, &taken)
	if err == nil || taken.n != 2 || ch.unacked.n != 2 || !slices.Equal(unknown, []Range{{1, 1}}) {
		t.Errorf("%d taken, %d left, %v unknown, error %v", taken.n, ch.unacked.n, unknown, err)
	}
	if unknown, err = ch.takeRanges([]Range{{1, 5}, {7, 7}}, &taken); err == nil ||
		!slices.Equal(unknown, []Range{{1, 1}, {3, 3}, {5, 5}, {7, 7}}) {
		t.Errorf("%v unknown, error %v", unknown, err)
	}
}

// BenchmarkAckSparseRanges acknowledges 65,536 overlapping ranges among 655,360 tags. Scanning the
// outstanding deliveries for each range would be quadratic.
func BenchmarkAckSparseRanges(b *testing.B) {
	disp := &dispatch.Dispatcher{}
	const ranges = 65_536
	for b.Loop() {
		b.StopTimer()
		ch := &Channel{}
		for i := range uint64(ranges * 10) {
			if i%10 == 5 || i%2 == 0 {
				ch.unacked.add(i+1, unacked{dispatcher: disp, sequence: i})
			}
		}
		ch.lastTag = ranges * 10
		frame := make([]Range, ranges)
		for i := range frame { // each range overlaps the previous one
			frame[i] = Range{From: uint64(i) + 1, To: uint64(i+1) * 10}
		}
		b.StartTimer()
		if _, err := ch.takeRanges(frame, &deliverySet{}); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/ranges, "ns/range")
}

// BenchmarkAckInOrder delivers and acknowledges one by one behind a message that is never
// acknowledged.
func BenchmarkAckInOrder(b *testing.B) {
	var o outstanding
	disp := &dispatch.Dispatcher{}
	o.add(1, unacked{dispatcher: disp})
	b.ReportAllocs()
	for tag := uint64(2); b.Loop(); tag++ {
		o.add(tag, unacked{dispatcher: disp})
		o.take(tag, tag, func(entry) {})
	}
}
