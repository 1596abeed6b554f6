package msgstore

import (
	"maps"
	"slices"
)

// SequenceSet is a set of sequence numbers of one queue. A million consecutive numbers take about
// half a megabyte. The zero value is an empty set.
type SequenceSet struct {
	chunks map[uint64]slotSet // keyed by chunk index; no set is empty
	count  int
}

// Len returns the number of sequences in the set.
func (s *SequenceSet) Len() int { return s.count }

// Add adds a sequence to the set.
func (s *SequenceSet) Add(sequence uint64) {
	index, position := (sequence-1)/chunkSlots, int((sequence-1)%chunkSlots)
	c := s.chunks[index]
	if c.has(position) {
		return
	}
	if s.chunks == nil {
		s.chunks = map[uint64]slotSet{}
	}
	c.add(position)
	s.chunks[index] = c
	s.count++
}

// Remove removes a sequence from the set.
func (s *SequenceSet) Remove(sequence uint64) {
	index, position := (sequence-1)/chunkSlots, int((sequence-1)%chunkSlots)
	c := s.chunks[index]
	if !c.has(position) {
		return
	}
	c.remove(position)
	if s.chunks[index] = c; c == (slotSet{}) {
		delete(s.chunks, index)
	}
	s.count--
}

// has reports whether the set, which may be nil, contains a sequence.
func (s *SequenceSet) has(sequence uint64) bool {
	if s == nil {
		return false
	}
	c := s.chunks[(sequence-1)/chunkSlots]
	return c.has(int((sequence - 1) % chunkSlots))
}

// first returns the lowest sequences, up to limit.
func (s *SequenceSet) first(limit int) (sequences []uint64) {
	for _, index := range slices.Sorted(maps.Keys(s.chunks)) {
		c := s.chunks[index]
		for i := c.from(0); i >= 0 && len(sequences) < limit; i = c.from(i + 1) {
			sequences = append(sequences, index*chunkSlots+1+uint64(i))
		}
	}
	return sequences
}

// keepStored removes the sequences of the messages that q does not store.
func (s *SequenceSet) keepStored(q *Queue) {
	for index, set := range s.chunks {
		kept := set.and(*q.storedIn(index))
		s.count -= set.count() - kept.count()
		if s.chunks[index] = kept; kept == (slotSet{}) {
			delete(s.chunks, index)
		}
	}
}
