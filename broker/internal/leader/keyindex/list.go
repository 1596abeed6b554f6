package keyindex

import (
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/warrenmq/warren/broker/internal/leader/minheap"
)

// List is a set of sequences from which the lowest is taken first. One that is added in ascending
// order costs one to three bytes, and any other eight. The zero value is empty.
type List struct {
	first, last uint64   // of the ascending part; first is 0 if that is empty
	gaps        []byte   // the differences between its sequences, as varints
	others      []uint64 // a heap of the sequences that were added out of order
	n           int32
	allocated   int32 // bytes of the array of gaps, including those that were taken
}

var ascending = minheap.Order[uint64]{Less: cmp.Less[uint64]}

// Len returns the number of sequences. One that was added twice counts twice until it is taken.
func (l *List) Len() int { return int(l.n) }

// Bytes returns the memory that the list refers to.
func (l *List) Bytes() int { return int(l.allocated) + 8*cap(l.others) }

// Add adds a sequence above 0.
func (l *List) Add(sequence uint64) {
	l.n++
	switch {
	case l.first == 0:
		l.first, l.last = sequence, sequence
	case sequence > l.last:
		before := cap(l.gaps)
		l.gaps, l.last = binary.AppendUvarint(l.gaps, sequence-l.last), sequence
		if cap(l.gaps) != before {
			l.allocated = int32(cap(l.gaps))
		}
	default:
		ascending.Push(&l.others, sequence)
	}
}

// First returns the lowest sequence, or 0 if the list is empty.
func (l *List) First() uint64 {
	if len(l.others) > 0 && (l.first == 0 || l.others[0] < l.first) {
		return l.others[0]
	}
	return l.first
}

// RemoveFirst removes the lowest sequence.
func (l *List) RemoveFirst() {
	first := l.First()
	for ; len(l.others) > 0 && l.others[0] == first; l.n-- {
		ascending.Pop(&l.others)
	}
	if len(l.others) < cap(l.others)/4 || len(l.others) == 0 {
		l.others = append([]uint64(nil), l.others...)
	}
	if l.first != first || first == 0 {
		return
	}
	l.n--
	if gap, size := binary.Uvarint(l.gaps); size > 0 {
		l.first, l.gaps = first+gap, l.gaps[size:]
	} else {
		l.first = 0
	}
	if 8+2*len(l.gaps) < int(l.allocated) || len(l.gaps) == 0 {
		l.gaps = append([]byte(nil), l.gaps...)
		l.allocated = int32(cap(l.gaps))
	}
}

// Prune removes the lowest sequences for as long as they are gone.
func (l *List) Prune(gone func(sequence uint64) bool) {
	for l.n > 0 && gone(l.First()) {
		l.RemoveFirst()
	}
}

// PruneAll removes every sequence that is gone.
func (l *List) PruneAll(gone func(sequence uint64) bool) {
	var kept List
	for ; l.n > 0; l.RemoveFirst() {
		if first := l.First(); !gone(first) {
			kept.Add(first)
		}
	}
	*l = kept
}

// AppendLowest appends n of the lowest sequences, or all if there are fewer. The choice among those
// that were added out of order is approximate.
func (l *List) AppendLowest(to []uint64, n int) []uint64 {
	start := len(to)
	for sequence, gaps := l.first, l.gaps; sequence != 0 && len(to)-start < n; {
		to = append(to, sequence)
		gap, size := binary.Uvarint(gaps)
		if size == 0 {
			break
		}
		sequence, gaps = sequence+gap, gaps[size:]
	}
	if len(l.others) > 0 {
		to = append(to, l.others[:min(n, len(l.others))]...)
		slices.Sort(to[start:])
	}
	return to[:min(len(to), start+n)]
}
