package holder

import (
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/warrenmq/warren/fsm"
)

func TestUnackedBehavesLikeAMap(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var u unacked
		var last uint64
		held, taken := map[uint64]bool{}, map[uint64]bool{}
		deliveryOf := func(tag uint64) delivery { return delivery{tag: tag, leaderTag: 2 * tag, sequence: tag + 7} }
		anyTag := func(t *rapid.T) uint64 { return rapid.Uint64Range(0, last+1).Draw(t, "tag") }
		noteTaken := func(d delivery) {
			if !held[d.tag] || d != deliveryOf(d.tag) {
				t.Fatalf("took %+v", d)
			}
			delete(held, d.tag)
			taken[d.tag] = true
		}
		t.Repeat(map[string]func(*rapid.T){
			"deliver": func(t *rapid.T) {
				for range rapid.IntRange(1, 3*minRemoved).Draw(t, "count") {
					last += rapid.Uint64Range(1, 2).Draw(t, "step") // no-ack deliveries use tags too
					u.add(deliveryOf(last))
					held[last] = true
				}
			},
			"take": func(t *rapid.T) {
				tag := anyTag(t)
				if d, ok := u.take(tag); ok != held[tag] || ok && d.tag != tag {
					t.Fatalf("take(%d) = %+v, %v", tag, d, ok)
				} else if ok {
					noteTaken(d)
				}
			},
			"take up to": func(t *rapid.T) {
				upTo := anyTag(t)
				want := slices.DeleteFunc(slices.Sorted(maps.Keys(held)), func(tag uint64) bool { return tag > upTo })
				var got []uint64
				u.takeUpTo(upTo, func(d delivery) {
					noteTaken(d)
					got = append(got, d.tag)
				})
				if !slices.Equal(got, want) {
					t.Fatalf("took %v, want %v", got, want)
				}
			},
			"roll back": func(t *rapid.T) {
				tags := rapid.Permutation(slices.Sorted(maps.Keys(taken))).Draw(t, "order")
				for _, tag := range tags[:min(len(tags), 5)] {
					u.add(deliveryOf(tag))
					held[tag] = true
					delete(taken, tag)
				}
			},
			"expire": func(t *rapid.T) {
				from := anyTag(t)
				u.removeLeaderTags([]fsm.Run{{From: 2 * from, To: 2 * (from + 1)}, {From: 2 * (from + 3), To: 2 * (from + 3)}},
					func(delivery) {})
				maps.DeleteFunc(held, func(tag uint64, _ bool) bool { return tag == from || tag == from+1 || tag == from+3 })
			},
			"trim": func(*rapid.T) { u.trim() },
			"": func(t *rapid.T) {
				var got []uint64
				for d := range u.all() {
					got = append(got, d.tag)
				}
				slices.Sort(got)
				if !slices.Equal(got, slices.Sorted(maps.Keys(held))) {
					t.Fatalf("holds %v, want %v", got, held)
				}
				if len(u.list) > 2*len(held)+minRemoved {
					t.Fatalf("%d elements for %d deliveries", len(u.list), len(held))
				}
			},
		})
	})
}

// BenchmarkUnacked delivers and acknowledges one message, with 500 unacknowledged.
func BenchmarkUnacked(b *testing.B) {
	const prefetch = 500
	var u unacked
	for tag := uint64(1); b.Loop(); tag++ {
		u.add(delivery{tag: tag})
		if tag > prefetch {
			u.take(tag - prefetch)
		}
	}
}
