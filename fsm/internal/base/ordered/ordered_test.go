package ordered

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
)

func near(n int) Probe[int] { return func(x *int) int { return cmp.Compare(*x, n) } }

// within selects the numbers from low to high, inclusive.
func within(low, high int) Probe[int] {
	return func(x *int) int { return cmp.Compare(*x, min(max(*x, low), high)) }
}

func elements(v View[int]) []*int { return slices.Collect(v.Range(0, v.Len())) }

func TestListEqualsASortedSliceAndViewsNeverChange(t *testing.T) {
	const span = 20 * maxBlock
	random := rand.New(rand.NewPCG(1, 2))
	var list List[int]
	var model []*int
	type taken struct {
		view View[int]
		want []*int
	}
	var views []taken
	for step := range 100_000 {
		n := random.IntN(span)
		at, found := slices.BinarySearchFunc(model, n, func(x *int, n int) int { return cmp.Compare(*x, n) })
		growing := step/25_000%2 == 0
		switch p := within(n, n+random.IntN(1<<random.IntN(13))); {
		case step%4999 == 0:
			list.RemoveAll(p)
			model = slices.DeleteFunc(model, func(x *int) bool { return p(x) == 0 })
		case step%499 == 0:
			selected := slices.DeleteFunc(slices.Clone(model), func(x *int) bool { return p(x) != 0 })
			views = append(views, taken{list.View(), slices.Clone(model)},
				taken{list.View(p, near(-1), p), slices.Concat(selected, selected)})
		case !found && growing:
			list.Insert(&n, near(n))
			model = slices.Insert(model, at, &n)
		case found && !growing:
			list.Remove(model[at], near(n))
			model = slices.Delete(model, at, at+1)
		default:
			list.Remove(&n, near(n)) // not an element
		}
	}
	for i, v := range views {
		if got := elements(v.view); !slices.Equal(got, v.want) || v.view.Len() != len(v.want) {
			t.Fatalf("view %d has %d elements that differ from the %d expected", i, len(got), len(v.want))
		}
		from := random.IntN(len(v.want) + 1)
		to := from + random.IntN(len(v.want)-from+1)
		if !slices.Equal(slices.Collect(v.view.Range(from, to)), v.want[from:to]) {
			t.Fatalf("view %d differs from position %d to %d", i, from, to)
		}
	}
}

func TestRemoveAllAtEveryKindOfBoundary(t *testing.T) {
	const size, half = 4 * maxBlock, maxBlock / 2
	bounds := []int{-1, 0, 1, half - 1, half, half + 1, 2*half - 1, 2 * half, 5 * half, size - 1, size}
	for i, low := range bounds {
		for _, high := range bounds[i:] {
			var list List[int]
			for n := range size {
				list.Insert(&n, near(n))
			}
			before, p := list.View(), within(low, high)
			list.RemoveAll(p)
			want := elements(before.Where(func(x *int) bool { return p(x) != 0 }))
			if !slices.Equal(elements(list.View()), want) || before.Len() != size {
				t.Errorf("wrong elements after removing %d to %d", low, high)
			}
		}
	}
}

func TestSmallBlocksAreMerged(t *testing.T) {
	var list List[int]
	for n := range 100 * maxBlock {
		list.Insert(&n, near(n))
	}
	for _, x := range elements(list.View()) {
		if *x%100 != 0 {
			list.Remove(x, near(*x))
		}
	}
	if len(list.blocks) > 8 {
		t.Errorf("%d blocks hold %d elements", len(list.blocks), list.View().Len())
	}
}

func BenchmarkInsertAndRemove(b *testing.B) {
	for _, size := range []int{30_000, 300_000} {
		b.Run(fmt.Sprint(size), func(b *testing.B) {
			var list List[int]
			for _, n := range rand.Perm(size) {
				list.Insert(&n, near(n))
			}
			for b.Loop() {
				n := rand.IntN(size)
				list.Insert(&n, near(n))
				list.Remove(&n, near(n))
			}
		})
	}
}
