package fsm

// SequenceSet is a set of sequence numbers of one queue. A million consecutive numbers take about
// half a megabyte. The zero value is an empty set.
type DyingSet struct {
	chunks map[uint64]slotSet // keyed by chunk index; no set is empty
	count  int
}

// Len returns the number of sequences in the set.
func (d *DyingSet) Len() int { return d.count }

// Add adds a sequence to the set.
func (d *DyingSet) Add(sequence uint64) {
	index, position := (sequence-1)/chunkSlots, int((sequence-1)%chunkSlots)
	c := d.chunks[index]
	if c.has(position) {
		return
	}
	if d.chunks == nil {
		d.chunks = map[uint64]slotSet{}
	}
	c.add(position)
	d.chunks[index] = c
	d.count++
}

// Remove removes a sequence from the set.
func (d *DyingSet) Remove(sequence uint64) {
	index, position := (sequence-1)/chunkSlots, int((sequence-1)%chunkSlots)
	c := d.chunks[index]
	if !c.has(position) {
		return
	}
	c.remove(position)
	if d.chunks[index] = c; c == (slotSet{}) {
		delete(d.chunks, index)
	}
	d.count--
}
