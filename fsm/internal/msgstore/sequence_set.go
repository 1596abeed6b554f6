package msgstore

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
