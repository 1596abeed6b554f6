package fsm

import (
	"bytes"

	"github.com/warrenmq/warren/fsm/store"
)

// localRecord returns this node's copy of a record that arrived corrupt in a snapshot stream, or
// nil if it has none. Records are immutable, so the local copy equals the original. Without it, an
// install could replace the last good copy with another node's corrupt one.
func (m *Machine) localRecord(queue uint64, damaged []byte) []byte {
	sequence, hash, ok := store.Claims(damaged)
	if !ok {
		return nil
	}
	if own, ownHash := m.frame(queue, sequence); sameFrameHead(own, damaged) || len(own) == len(damaged) && ownHash == hash {
		return own
	}
	if own, _ := m.frame(queue, m.sequenceOf(queue, hash)); sameFrameHead(own, damaged) {
		return own
	}
	return nil
}

// sameFrameHead reports whether two frames have the same size and start with the same length and
// checksum.
func sameFrameHead(a, b []byte) bool {
	return len(a) == len(b) && bytes.Equal(a[:store.FrameHead], b[:store.FrameHead])
}

// sequenceOf returns the sequence of the message with the given hash in a queue, or 0 if there is
// none.
func (m *Machine) sequenceOf(queue, hash uint64) (sequence uint64) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	q := m.state.anyQueue(queue)
	if q == nil {
		return 0
	}
	var open SlotCache
	q.messages.eachStored(1, func(c *chunk, position int) bool {
		if open.slots(c)[position].hash == hash {
			sequence = c.first() + uint64(position)
		}
		return sequence == 0
	})
	return sequence
}

// frame returns the encoded record and the hash of a stored message, or nil if it is unavailable.
func (m *Machine) frame(queue, sequence uint64) (frame []byte, hash uint64) {
	m.mu.RLock()
	q, files := m.state.anyQueue(queue), m.files
	if q == nil {
		m.mu.RUnlock()
		return nil, 0
	}
	where, position, ok := q.messages.slotOf(sequence)
	if !ok || !q.messages.chunks[where].contains(position) {
		m.mu.RUnlock()
		return nil, 0
	}
	var open SlotCache
	c := q.messages.chunks[where]
	s := open.slots(c)[position]
	if s.content != nil {
		defer m.mu.RUnlock()
		r := c.record(position)
		return r.AppendFrame(nil), s.hash
	}
	m.mu.RUnlock()
	frame, err := files.dir.Read(queue, s.file, int64(s.offset), int64(s.offset)+int64(s.length))
	if err != nil {
		return nil, 0
	}
	return frame, s.hash
}

// Mended reports whether a new snapshot should be taken soon. That is the case if the latest
// snapshot has corrupt records that this node has repaired, or if it was streamed from another
// node, so that every restart would copy its messages.
func (m *Machine) Mended() bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.files != nil && m.files.needsSnapshot.Load()
}
