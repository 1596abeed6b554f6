package fsm

import (
	"bytes"

	"github.com/warrenmq/warren/fsm/store"
)

// localRecord returns this node's copy of a record that arrived corrupt in a snapshot stream, or
// nil if it has none. Records are immutable, so the local copy equals the original. Without it, an
// install could replace the last good copy with another node's corrupt one.
func (m *Machine) localRecord(queue uint64, corrupt []byte) []byte {
	m.corruptReceived.Add(1)
	sequence, hash, ok := store.Claims(corrupt)
	if !ok {
		return nil
	}
	local, localHash := m.frame(queue, sequence)
	if like := store.InFormOf(local, corrupt); sameFrameHead(like, corrupt) || len(like) == len(corrupt) && localHash == hash {
		return local
	}
	if local, _ := m.frame(queue, m.sequenceOf(queue, hash)); sameFrameHead(store.InFormOf(local, corrupt), corrupt) {
		return local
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
func (m *Machine) sequenceOf(queue, hash uint64) uint64 {
	m.mu.RLock()
	defer m.mu.RUnlock()
	q := m.state.storedQueue(queue)
	if q == nil {
		return 0
	}
	return q.messages.FindHash(hash)
}

// frame returns the encoded record and the hash of a stored message, or nil if it is unavailable.
func (m *Machine) frame(queue, sequence uint64) (frame []byte, hash uint64) {
	m.mu.RLock()
	q, files := m.state.storedQueue(queue), m.files
	if q == nil {
		m.mu.RUnlock()
		return nil, 0
	}
	ref, ok := q.messages.RecordOf(sequence)
	m.mu.RUnlock()
	if !ok {
		return nil, 0
	}
	return ref.Frame(files, queue)
}

// Mended reports whether a new snapshot should be taken soon. That is the case if the latest
// snapshot has corrupt records that this node has repaired. It is also the case if that snapshot
// was streamed from another node, because every restart must then copy its messages.
func (m *Machine) Mended() bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.files != nil && m.files.NeedsSnapshot()
}

// Incomplete returns the corruption that caused messages to be missing from the state, or nil if
// the state is complete.
func (m *Machine) Incomplete() error {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.files.Lost()
}

// FoundDamage records corruption that another component found in a message file, either directly or
// as part of a snapshot. Damaged reports it from then on. It is safe for concurrent use.
func (m *Machine) FoundDamage(file string, offset int64, what string) {
	m.mu.RLock()
	f := m.files
	m.mu.RUnlock()
	f.ReportCorruption(&store.Damage{File: file, Offset: offset, What: what})
}

// Damaged returns the known corruption in the message files, with file, offset and queue. missing
// is true if messages are missing from the state as a result, in which case this node must not
// become leader. Calling Replace with another node's Export repairs the state.
func (m *Machine) Damaged() (corrupt []store.Damage, missing bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if m.files == nil {
		return nil, false
	}
	m.files.ForgetRemoved(m.state.storedMessages)
	return m.files.Corruptions()
}
