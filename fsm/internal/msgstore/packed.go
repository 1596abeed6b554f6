package msgstore

import (
	"bytes"
	"encoding/binary"
	"math/bits"
)

// A packed chunk encodes the slots of its messages in order. Each slot is an 8-byte hash followed
// by a byte of the flags below. A record is expected to directly follow the previous one in the
// same file and to have the same sizes and state, so the byte is almost always 0. A flag is set for
// each field that differs from this expectation. The differing fields follow as varints, in flag
// order.
const (
	packedFile = 1 << iota
	packedOffset
	packedLength
	packedBody
	packedState
	packedSegment
)

// packable reports whether the chunk can be converted to its compact encoding: it is not packed
// yet, it has messages, and none of their contents is in memory.
func (c *chunk) packable() bool {
	return c.packed == nil && c.cached == 0 && c.unwritten == 0 && c.count > 0
}

// pack converts q.chunks[where] to its compact encoding, if possible. Reads and removals leave a
// chunk packed; any other change unpacks it until the next snapshot. A packed backlog takes about
// ten bytes per message and has no pointers for the garbage collector to scan.
func (q *Queue) pack(where int) {
	if c := q.chunks[where]; c.packable() {
		packed := *c
		packed.packCopy()
		q.replace(where, &packed)
	}
}

// packCopy packs a chunk that is in no queue yet, if possible.
func (c *chunk) packCopy() {
	if !c.packable() {
		return
	}
	c.pack(c.slots)
	c.width, c.slots = len(c.slots), nil
	if c.packedTimes = packTimes(c.arrived, c.occupied()); c.packedTimes != nil {
		c.arrived = nil
	}
}

// unpack replaces the packed chunk q.chunks[where] with a decoded copy.
func (q *Queue) unpack(where int) {
	c := *q.chunks[where]
	c.slots = make([]slot, c.width)
	c.unpack(c.slots)
	if c.packedTimes != nil {
		c.arrived, c.packedTimes = c.packedTimes.unpack(c.width, c.occupied()), nil
	}
	c.packed, c.page, c.packedSlots, c.width = nil, nil, slotSet{}, 0
	q.replace(where, &c)
}

// packAt converts the chunk that contains the sequence number to its compact encoding, if possible.
func (q *Queue) packAt(sequence uint64) {
	if where, ok := q.find((sequence - 1) / chunkSlots); ok {
		q.pack(where)
	}
	if q.trash != nil {
		q.trash.packAt(sequence)
	}
}

// pack encodes the slots of all of the chunk's messages into c.packed.
func (c *chunk) pack(slots []slot) {
	kept := c.occupied()
	b, before := make([]byte, 0, 9*c.count+32), &slot{}
	for i := kept.from(0); i >= 0; i = kept.from(i + 1) {
		s := &slots[i]
		b = binary.LittleEndian.AppendUint64(b, s.hash)
		at := len(b)
		b = append(b, 0)
		add := func(differs bool, bit byte, value uint64) {
			if differs {
				b[at] |= bit
				b = binary.AppendUvarint(b, value)
			}
		}
		add(s.file != before.file, packedFile, uint64(s.file))
		add(s.offset != uint64(before.extent().To), packedOffset, s.offset)
		add(s.length != before.length, packedLength, uint64(s.length))
		add(s.body != before.body, packedBody, uint64(s.body))
		add(s.state != before.state, packedState, uint64(s.state))
		add(s.segment != before.segment, packedSegment, uint64(s.segment))
		before = s
	}
	if cap(b)-len(b) > len(b)/8 {
		b = bytes.Clone(b)
	}
	c.packed, c.page, c.packedSlots = b, nil, kept
}

// unpack decodes c.packed into slots. It does not write the positions of removed messages.
func (c *chunk) unpack(slots []slot) { c.unpackOnly(slots, c.occupied()) }

// unpackOnly is like unpack, but writes only the wanted positions and stops after the last of them.
func (c *chunk) unpackOnly(slots []slot, wanted slotSet) {
	c.guarded(func() { c.read(slots, wanted) })
}

func (c *chunk) read(slots []slot, wanted slotSet) {
	b, last := c.packed, wanted.last()
	var s slot
	var offset, size uint64 // of the last record; s.offset is set only when it is needed
	for w, word := range c.packedSlots {
		for ; word != 0; word &= word - 1 {
			i := w*64 + bits.TrailingZeros64(word)
			if i > last {
				return
			}
			hash, differs := b[:8], b[8]
			b = b[9:]
			offset += size
			if differs != 0 {
				s.offset = offset
				b = s.readFields(differs, b)
				offset, size = s.offset, uint64(s.length-s.omitted())
			}
			if wanted[w]&word&-word != 0 {
				slots[i] = s
				slots[i].offset, slots[i].hash = offset, binary.LittleEndian.Uint64(hash)
			}
		}
	}
}

// readFields decodes the fields that differs names from the start of b, and returns the rest of b.
func (s *slot) readFields(differs byte, b []byte) []byte {
	take := func() uint64 {
		v, n := binary.Uvarint(b)
		b = b[n:]
		return v
	}
	if differs&packedFile != 0 {
		s.file = uint32(take())
	}
	if differs&packedOffset != 0 {
		s.offset = take()
	}
	if differs&packedLength != 0 {
		s.length = uint32(take())
	}
	if differs&packedBody != 0 {
		s.body = uint32(take())
	}
	if differs&packedState != 0 {
		s.state = uint32(take())
	}
	if differs&packedSegment != 0 {
		s.segment = uint32(take())
	}
	return b
}

// repack encodes a packed chunk again, without the slots of removed messages.
func (c *chunk) repack() {
	var cache SlotCache
	c.pack(cache.slots(c))
}

// length returns the number of slots in the chunk, whether or not it is packed.
func (c *chunk) length() int {
	if c.packed != nil {
		return c.width
	}
	return len(c.slots)
}

// allSlots returns the slots of c for reading. It allocates them if c is packed.
func (c *chunk) allSlots() []slot {
	if c.packed == nil {
		return c.slots
	}
	slots := make([]slot, c.width)
	c.unpack(slots)
	return slots
}

// SlotCache holds the most recently unpacked part of a queue's index, to speed up access to
// neighbouring messages. The zero value is ready to use.
type SlotCache struct {
	chunk *chunk // the chunk whose slots are in buf
	asked *chunk // the chunk of the last call of slot
	buf   [chunkSlots]slot
}

// slots returns the slots of c for reading. The result is valid until the next call.
func (o *SlotCache) slots(c *chunk) []slot {
	if c.packed == nil {
		return c.slots
	}
	if o.chunk != c {
		if o.chunk != nil || o.asked != nil {
			clear(o.buf[:])
		}
		c.unpack(o.buf[:c.width])
		o.chunk = c
	}
	return o.buf[:c.width]
}

// slot returns the slot of one message for reading. Unlike slots, it suits access in any order,
// because it unpacks all of c only if the previous call was for c too. The result is valid until
// the next call.
func (o *SlotCache) slot(c *chunk, position int) *slot {
	if c.packed == nil || o.asked == c {
		return &o.slots(c)[position]
	}
	var one slotSet
	one.add(position)
	o.chunk, o.asked = nil, c
	c.unpackOnly(o.buf[:], one)
	return &o.buf[position]
}
