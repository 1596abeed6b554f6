// Package ordered provides a sorted list with cheap point-in-time views that can be read by
// position.
//
// The list is a sequence of sorted blocks. A view shares the blocks, and the list copies a shared
// block before it changes it.
package ordered

import (
	"iter"
	"slices"
	"sort"
	"sync/atomic"
)

// maxBlock is the number of elements above which a block is split.
const maxBlock = 512

// Probe selects adjacent elements of a list. It returns a negative number for an element before
// them, 0 for one of them, and a positive number for an element after them.
type Probe[T any] func(*T) int

// List is a sorted list of pointers. The zero value is empty. Calls of View may run concurrently
// with each other, but not with a change.
type List[T any] struct {
	blocks []block[T]    // none is empty
	views  atomic.Uint64 // number of views taken
}

type block[T any] struct {
	items []*T
	views uint64 // List.views when items was allocated; if it is lower now, a view may share items
}

// position is the place before an element, or after the last element of the last block.
type position struct{ block, item int }

// search returns the position of the first element that satisfies reached, which must hold for all
// later elements too. The list must not be empty.
func (l *List[T]) search(reached func(*T) bool) position {
	b := sort.Search(len(l.blocks)-1, func(b int) bool { return reached(l.blocks[b+1].items[0]) })
	items := l.blocks[b].items
	at := sort.Search(len(items), func(i int) bool { return reached(items[i]) })
	if at == len(items) && b < len(l.blocks)-1 {
		return position{b + 1, 0}
	}
	return position{b, at}
}

func (l *List[T]) first(p Probe[T]) position { return l.search(func(x *T) bool { return p(x) >= 0 }) }
func (l *List[T]) end(p Probe[T]) position   { return l.search(func(x *T) bool { return p(x) > 0 }) }

// writable returns a block that no view shares.
func (l *List[T]) writable(index int) *block[T] {
	b := &l.blocks[index]
	if views := l.views.Load(); b.views != views {
		*b = block[T]{slices.Clone(b.items), views}
	}
	return b
}

// First returns the first element, or nil.
func (l *List[T]) First() *T {
	if len(l.blocks) == 0 {
		return nil
	}
	return l.blocks[0].items[0]
}

// Insert adds x before the first element for which p is not negative.
func (l *List[T]) Insert(x *T, p Probe[T]) {
	if len(l.blocks) == 0 {
		l.blocks = []block[T]{{[]*T{x}, l.views.Load()}}
		return
	}
	at := l.first(p)
	b := l.writable(at.block)
	if b.items = slices.Insert(b.items, at.item, x); len(b.items) > maxBlock {
		upper := block[T]{slices.Clone(b.items[maxBlock/2:]), b.views}
		b.items = slices.Clone(b.items[:maxBlock/2])
		l.blocks = slices.Insert(l.blocks, at.block+1, upper)
	}
}

// Remove removes x, if it is the first element that p selects.
func (l *List[T]) Remove(x *T, p Probe[T]) {
	if len(l.blocks) == 0 {
		return
	}
	at := l.first(p)
	if items := l.blocks[at.block].items; at.item < len(items) && items[at.item] == x {
		l.cut(at.block, at.item, at.item+1)
	}
}

// RemoveAll removes the elements that p selects, without visiting each of them.
func (l *List[T]) RemoveAll(p Probe[T]) {
	if len(l.blocks) == 0 {
		return
	}
	from, to := l.first(p), l.end(p)
	if from.block < to.block { // remove what lies in later blocks, so that one cut remains
		b := l.writable(from.block)
		rest := l.blocks[to.block].items[to.item:]
		if len(rest) > 0 {
			l.blocks[to.block] = block[T]{slices.Clone(rest), b.views}
			to.block--
		}
		to.item = len(b.items)
		l.blocks = slices.Delete(l.blocks, from.block+1, to.block+1)
	}
	if from.item < to.item {
		l.cut(from.block, from.item, to.item)
	}
}

// cut removes elements from a block, and merges the block into its predecessor if both are small.
func (l *List[T]) cut(index, from, to int) {
	b := l.writable(index)
	b.items = slices.Delete(b.items, from, to)
	if len(b.items) > 0 {
		if index == 0 || len(l.blocks[index-1].items)+len(b.items) > maxBlock/2 {
			return
		}
		before := l.writable(index - 1)
		before.items = append(before.items, b.items...)
	}
	l.blocks = slices.Delete(l.blocks, index, index+1)
}

// View is an immutable sequence of elements. Any goroutine may read it without a lock. The zero
// value is empty.
type View[T any] struct{ runs []run[T] }

type run[T any] struct {
	items []*T
	end   int // number of elements in this run and those before it
}

// ViewOf returns a view of items, which the caller must not modify afterwards.
func ViewOf[T any](items []*T) View[T] { return View[T]{[]run[T]{{items, len(items)}}} }

// View returns the elements that the probes select, probe by probe, or all elements if there is no
// probe. It copies a few words for each block that it covers.
func (l *List[T]) View(probes ...Probe[T]) (v View[T]) {
	if len(l.blocks) == 0 {
		return v
	}
	l.views.Add(1)
	if len(probes) == 0 {
		probes = []Probe[T]{func(*T) int { return 0 }}
	}
	for _, p := range probes {
		from, to := l.first(p), l.end(p)
		v.runs = slices.Grow(v.runs, to.block-from.block+1)
		for b := from.block; b <= to.block; b++ {
			items := l.blocks[b].items
			if b == to.block {
				items = items[:to.item]
			}
			if b == from.block {
				items = items[from.item:]
			}
			v.runs = append(v.runs, run[T]{items, v.Len() + len(items)})
		}
	}
	return v
}

// Len returns the number of elements.
func (v View[T]) Len() int {
	if len(v.runs) == 0 {
		return 0
	}
	return v.runs[len(v.runs)-1].end
}

// Range yields the elements at the positions from, inclusive, to to, exclusive.
func (v View[T]) Range(from, to int) iter.Seq[*T] {
	return func(yield func(*T) bool) {
		first := sort.Search(len(v.runs), func(r int) bool { return v.runs[r].end > from })
		at := from
		for _, r := range v.runs[first:] {
			for _, x := range r.items[len(r.items)-(r.end-at):] {
				at++
				if at > to || !yield(x) {
					return
				}
			}
		}
	}
}

// Where returns a view of the elements that satisfy keep.
func (v View[T]) Where(keep func(*T) bool) View[T] {
	var kept []*T
	for x := range v.Range(0, v.Len()) {
		if keep(x) {
			kept = append(kept, x)
		}
	}
	return ViewOf(kept)
}
