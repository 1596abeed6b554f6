package mqttsession

import (
	"cmp"
	"math/bits"
	"slices"
)

// Set is an immutable set of numbers that mostly follow each other. Each block holds the index of 64
// numbers and a bit for each. Blocks are in ascending order, and none is empty.
type Set [][2]uint64

const blockBytes = 16

func (s Set) search(n uint64) (at int, found bool) {
	return slices.BinarySearchFunc(s, n/64, func(b [2]uint64, index uint64) int { return cmp.Compare(b[0], index) })
}

// Has reports whether n is in the set.
func (s Set) Has(n uint64) bool {
	at, found := s.search(n)
	return found && s[at][1]>>(n%64)&1 != 0
}

// With returns the set with some numbers added and others removed.
func (s Set) With(added, removed []uint64) Set {
	s = slices.Clone(s)
	for _, n := range added {
		at, found := s.search(n)
		if !found {
			s = slices.Insert(s, at, [2]uint64{n / 64})
		}
		s[at][1] |= 1 << (n % 64)
	}
	for _, n := range removed {
		if at, found := s.search(n); found {
			s[at][1] &^= 1 << (n % 64)
		}
	}
	return append(Set(nil), slices.DeleteFunc(s, func(b [2]uint64) bool { return b[1] == 0 })...)
}

// List returns the numbers in ascending order.
func (s Set) List() (list []uint64) {
	for _, b := range s {
		for rest := b[1]; rest != 0; rest &= rest - 1 {
			list = append(list, b[0]*64+uint64(bits.TrailingZeros64(rest)))
		}
	}
	return list
}

// valid reports whether the set is well-formed, and its numbers are from 1 to below limit.
func (s Set) valid(limit uint64) bool {
	for i, b := range s {
		if b[0] >= limit/64 || b[1] == 0 || i > 0 && s[i-1][0] >= b[0] {
			return false
		}
	}
	return !s.Has(0)
}
