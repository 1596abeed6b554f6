package listing

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/warrenmq/warren/fsm"
)

// randomList returns a random combination of lists, and its rows. It counts the rows that are read
// from the innermost lists.
func randomList(r *rand.Rand, depth int, read *int) (fsm.Listing[int], []int) {
	if depth == 0 {
		rows := r.Perm(r.IntN(3) * r.IntN(100))
		return Map(Of(rows), func(n int) int { *read++; return n }), rows
	}
	l, rows := randomList(r, depth-1, read)
	switch r.IntN(4) {
	case 0:
		other, more := randomList(r, depth-1, read)
		return Concat(l, Concat[int](), other, l), slices.Concat(rows, more, rows)
	case 1:
		first, end := r.IntN(len(rows)+4)-2, r.IntN(len(rows)+4)-2
		var kept []int
		for i, row := range rows {
			if first <= i && i < end {
				kept = append(kept, row)
			}
		}
		return Slice(l, first, end), kept
	case 2:
		var positions, kept []int
		for i := range 2 * len(rows) {
			if r.IntN(3) > 0 {
				positions, kept = append(positions, i%len(rows)), append(kept, rows[i%len(rows)])
			}
		}
		return Pick(l, positions), kept
	}
	rows = slices.Clone(rows)
	slices.Reverse(rows)
	return Reverse(l), rows
}

func TestCombinedListsEqualSlicesAndReadOnlyTheirRange(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for range 2000 {
		read := 0
		l, rows := randomList(r, r.IntN(5), &read)
		from := r.IntN(len(rows) + 1)
		to := from + r.IntN(len(rows)-from+1)
		if got := slices.Collect(l.Range(from, to)); !slices.Equal(got, rows[from:to]) || read != to-from {
			t.Fatalf("read %d rows for %v, want %v", read, got, rows[from:to])
		}
		if got := Collect(l); !slices.Equal(got, rows) {
			t.Fatalf("got %v, want %v", got, rows)
		}
		for range All(l) {
			break // a list that went on would panic
		}
	}
}

func TestSmallestKeepsFewValues(t *testing.T) {
	for _, limit := range []int{0, 1, 7, 1000} {
		s := Smallest[int]{Limit: limit, Compare: func(a, b *int) int { return cmp.Compare(*a, *b) }}
		for _, n := range rand.Perm(500) {
			s.Add(&n)
		}
		sorted := s.Sorted()
		for i, n := range sorted {
			if *n != i {
				t.Fatalf("limit %d: value %d is %d", limit, i, *n)
			}
		}
		if len(sorted) != min(limit, 500) || len(s.kept)+len(s.spare) > 2*limit {
			t.Errorf("limit %d: got %d values, and %d spare ones", limit, len(sorted), len(s.spare))
		}
	}
}
