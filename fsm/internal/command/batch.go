package command

import (
	"bytes"
	"encoding/binary"
)

// Header is the header of a log entry.
type Header struct {
	Version uint8  // entry format version
	Term    uint64 // term in which the batch was built; must match the entry's term (rule 1)
	Number  uint64 // position among the term's batches, from 1; identifies the proposal
	Clock   int64  // the cluster clock in ms when the batch was built, or 0 if not known yet (rule 14)
	Count   uint32 // number of commands that follow
}

// An entry is encoded as [version][kind][msgpack array: term, number, clock, count][commands]. The
// four numbers have a fixed width so that the count can be filled in last. A command is encoded as
// [opcode][msgpack fields][raw bytes].
const (
	EntryVersion = 1
	entryBatch   = 1
	headerBytes  = 2 + 1 + 9 + 9 + 9 + 5
)

// Batch builds one log entry. It is not safe for concurrent use. Append copies a command's slices
// into the entry, so the caller may reuse them afterwards.
type Batch struct {
	buf    []byte
	header Header
}

// Begin starts a new entry with the given capacity in bytes. It allocates a new buffer because Raft
// retains the previous one.
func (b *Batch) Begin(term, number uint64, clock int64, capacity int) {
	b.header = Header{Version: EntryVersion, Term: term, Number: number, Clock: clock}
	b.buf = make([]byte, 0, max(capacity, headerBytes))
	b.buf = append(b.buf, EntryVersion, entryBatch, 0x94, 0xcf)
	b.buf = append(binary.BigEndian.AppendUint64(b.buf, term), 0xcf)
	b.buf = append(binary.BigEndian.AppendUint64(b.buf, number), 0xcf)
	b.buf = append(binary.BigEndian.AppendUint64(b.buf, uint64(clock)), 0xce, 0, 0, 0, 0)
}

// Append adds a command to the entry.
func (b *Batch) Append(c Command) {
	b.buf = Append(b.buf, c)
	b.header.Count++
}

// AppendPublish is like Append but avoids the interface call on the hot path.
func (b *Batch) AppendPublish(p *Publish) {
	b.buf = p.encode(append(b.buf, byte(OpPublish)))
	b.header.Count++
}

// Count returns the number of commands appended so far.
func (b *Batch) Count() int { return int(b.header.Count) }

// Len returns the current size of the entry in bytes.
func (b *Batch) Len() int { return len(b.buf) }

// Finish completes the header and returns the entry, which the caller then owns. Messages keep the
// entry in memory until they are written to a file, so Finish trims excess capacity.
func (b *Batch) Finish() []byte {
	binary.BigEndian.PutUint32(b.buf[headerBytes-4:], b.header.Count)
	entry := b.buf
	b.buf = nil
	if cap(entry)-len(entry) > len(entry)/8 {
		return bytes.Clone(entry)
	}
	return entry
}
