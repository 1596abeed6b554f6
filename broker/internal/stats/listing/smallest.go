package listing

import "slices"

// Smallest keeps the smallest Limit values of those added, in memory for at most twice as many.
type Smallest[T any] struct {
	Limit   int
	Compare func(a, b *T) int

	kept   []*T
	cutoff *T   // Limit values in kept are at most this one; nil before the first trim
	spare  []*T // dropped values, for reuse
}

// Add copies *v and returns the copy, which is valid until the next call. It returns nil instead if
// Limit smaller values are known.
func (s *Smallest[T]) Add(v *T) (kept *T) {
	if len(s.kept)-s.Limit == s.Limit && s.Limit > 0 {
		s.cutoff = s.Sorted()[s.Limit-1]
	}
	if s.Limit == 0 || s.cutoff != nil && s.Compare(v, s.cutoff) > 0 {
		return nil
	}
	if last := len(s.spare) - 1; last >= 0 {
		kept, s.spare = s.spare[last], s.spare[:last]
	} else {
		kept = new(T)
	}
	*kept = *v
	s.kept = append(s.kept, kept)
	return kept
}

// Sorted returns the smallest values so far, in ascending order.
func (s *Smallest[T]) Sorted() []*T {
	slices.SortFunc(s.kept, s.Compare)
	if len(s.kept) > s.Limit {
		s.kept, s.spare = s.kept[:s.Limit], append(s.spare, s.kept[s.Limit:]...)
	}
	return s.kept
}
