// Package listing combines and selects from lists that build their rows only when they are read.
package listing

import (
	"iter"
	"slices"
	"sort"

	"github.com/warrenmq/warren/fsm"
)

// funcs is a list that is defined by a function.
type funcs[Row any] struct {
	n int
	// visit yields the rows of a range, and returns false if yield did.
	visit func(from, to int, yield func(Row) bool) bool
}

func (f funcs[Row]) Len() int { return f.n }

func (f funcs[Row]) Range(from, to int) iter.Seq[Row] {
	return func(yield func(Row) bool) { f.visit(from, to, yield) }
}

func yieldAll[Row any](rows iter.Seq[Row], yield func(Row) bool) bool {
	for row := range rows {
		if !yield(row) {
			return false
		}
	}
	return true
}

// Of returns the list of the elements of rows.
func Of[Row any](rows []Row) fsm.Listing[Row] {
	return funcs[Row]{len(rows), func(from, to int, yield func(Row) bool) bool {
		return yieldAll(slices.Values(rows[from:to]), yield)
	}}
}

// Map returns a list that converts each row of l when it is read.
func Map[From, To any](l fsm.Listing[From], convert func(From) To) fsm.Listing[To] {
	return funcs[To]{l.Len(), func(from, to int, yield func(To) bool) bool {
		return yieldAll(l.Range(from, to), func(row From) bool { return yield(convert(row)) })
	}}
}

// Slice returns the rows of l from position first, inclusive, to end, exclusive. Positions outside
// of l count as its nearest end.
func Slice[Row any](l fsm.Listing[Row], first, end int) fsm.Listing[Row] {
	end = max(min(end, l.Len()), 0)
	first = max(min(first, end), 0)
	return funcs[Row]{end - first, func(from, to int, yield func(Row) bool) bool {
		return yieldAll(l.Range(first+from, first+to), yield)
	}}
}

// Concat returns the rows of all parts, one part after the other.
func Concat[Row any](parts ...fsm.Listing[Row]) fsm.Listing[Row] {
	starts := make([]int, len(parts)+1) // the position of each part, and the total length
	for i, part := range parts {
		starts[i+1] = starts[i] + part.Len()
	}
	return funcs[Row]{starts[len(parts)], func(from, to int, yield func(Row) bool) bool {
		for i := sort.SearchInts(starts, from+1) - 1; from < to; i++ {
			end := min(to, starts[i+1])
			if from < end && !yieldAll(parts[i].Range(from-starts[i], end-starts[i]), yield) {
				return false
			}
			from = end
		}
		return true
	}}
}

// Pick returns the rows of l at the given positions. It reads consecutive ones together.
func Pick[Row any](l fsm.Listing[Row], positions []int) fsm.Listing[Row] {
	return funcs[Row]{len(positions), func(from, to int, yield func(Row) bool) bool {
		for from < to {
			first, n := positions[from], 1
			for from+n < to && positions[from+n] == first+n {
				n++
			}
			if !yieldAll(l.Range(first, first+n), yield) {
				return false
			}
			from += n
		}
		return true
	}}
}

// Reverse returns the rows of l from the last to the first.
func Reverse[Row any](l fsm.Listing[Row]) fsm.Listing[Row] {
	const step = 64 // rows that are read together
	n := l.Len()
	return funcs[Row]{n, func(from, to int, yield func(Row) bool) bool {
		for ; from < to; from += step {
			rows := slices.Collect(l.Range(n-min(from+step, to), n-from))
			slices.Reverse(rows)
			if !yieldAll(slices.Values(rows), yield) {
				return false
			}
		}
		return true
	}}
}

// All yields all rows of l.
func All[Row any](l fsm.Listing[Row]) iter.Seq[Row] { return l.Range(0, l.Len()) }

// Collect returns all rows of l, or nil if it has none.
func Collect[Row any](l fsm.Listing[Row]) []Row {
	return slices.AppendSeq(slices.Grow([]Row(nil), l.Len()), All(l))
}
