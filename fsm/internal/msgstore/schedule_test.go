package msgstore

import (
	"slices"
	"testing"

	"pgregory.net/rapid"
)

// After any sequence of heap operations, the schedule returns the same due messages, in the same
// order, as a sorted slice does.
func TestScheduleEqualsSortedSlice(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var h schedule
		var list []dueTime
		sequence := uint64(0)
		for range rapid.IntRange(1, 200).Draw(t, "steps") {
			switch rapid.IntRange(0, 3).Draw(t, "step") {
			case 0:
				if len(h) > 0 {
					h.pop()
					list = list[1:]
				}
			case 1:
				slices.Reverse(h)
				h.heapify()
			default:
				sequence++
				a := dueTime{rapid.Int64Range(1, 20).Draw(t, "at"), sequence}
				h.add(a)
				at, _ := slices.BinarySearchFunc(list, a, func(x, y dueTime) int {
					if x.before(y) {
						return -1
					}
					return 1
				})
				list = slices.Insert(list, at, a)
			}
			now, limit := rapid.Int64Range(0, 21).Draw(t, "now"), rapid.IntRange(0, 30).Draw(t, "limit")
			var want []dueTime
			for _, a := range list {
				if a.at <= now && len(want) < limit {
					want = append(want, a)
				}
			}
			var got []dueTime
			r := h.read()
			for a, ok := r.next(now); ok && len(got) < limit; a, ok = r.next(now) {
				got = append(got, a)
			}
			if !slices.Equal(got, want) || len(h) != len(list) {
				t.Fatalf("first %d due by %d = %v, want %v", limit, now, got, want)
			}
		}
	})
}
