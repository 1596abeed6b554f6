package fsm

import (
	"bytes"
	"encoding/binary"
)

var big = binary.BigEndian

// Header is the header of a log entry.
type Header struct {
	Version uint8  // entry format version
	Term    uint64 // term in which the batch was built; must match the entry's term (rule 1)
	Number  uint64 // position among the term's batches, from 1; identifies the proposal
	Clock   int64  // the leader's time when it built the batch, in Unix ms (rule 14)
	Count   uint32 // number of commands that follow
}

// An entry is encoded as [version][kind][msgpack array: term, number, clock, count][commands]. The
// four numbers have a fixed width so that the count can be filled in last. A command is encoded as
// [opcode][msgpack fields][raw bytes].
const (
	entryVersion = 1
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
	b.header = Header{Version: entryVersion, Term: term, Number: number, Clock: clock}
	b.buf = make([]byte, 0, max(capacity, headerBytes))
	b.buf = append(b.buf, entryVersion, entryBatch, 0x94, 0xcf)
	b.buf = append(big.AppendUint64(b.buf, term), 0xcf)
	b.buf = append(big.AppendUint64(b.buf, number), 0xcf)
	b.buf = append(big.AppendUint64(b.buf, uint64(clock)), 0xce, 0, 0, 0, 0)
}

// Append adds a command to the entry.
func (b *Batch) Append(c Command) {
	b.buf = c.appendTo(append(b.buf, byte(c.opcode())))
	b.header.Count++
}

// AppendPublish is like Append but avoids the interface call on the hot path.
func (b *Batch) AppendPublish(p *Publish) {
	b.buf = p.encode(append(b.buf, byte(OpPublish)))
	b.header.Count++
}

// Check returns an error if Append would encode c in a form that Apply cannot decode. Such an entry
// would stop every node on every start, so commands built from client input must be checked before
// they are proposed.
func Check(c Command) error {
	d := newDecoder(c.appendTo(nil))
	_, err := d.command(c.opcode())
	if err == nil && d.Len() > 0 {
		err = ErrEntry
	}
	return err
}

// Count returns the number of commands appended so far.
func (b *Batch) Count() int { return int(b.header.Count) }

// Len returns the current size of the entry in bytes.
func (b *Batch) Len() int { return len(b.buf) }

// Finish completes the header and returns the entry, which the caller then owns. Messages keep the
// entry in memory until they are written to a file, so Finish trims excess capacity.
func (b *Batch) Finish() []byte {
	big.PutUint32(b.buf[headerBytes-4:], b.header.Count)
	entry := b.buf
	b.buf = nil
	if cap(entry)-len(entry) > len(entry)/8 {
		return bytes.Clone(entry)
	}
	return entry
}

func (d *decoder) header() (h Header) {
	h.Version = d.Byte()
	kind := d.Byte()
	d.ExpectArray(4)
	h.Term, h.Number, h.Clock, h.Count = d.Fixed(0xcf, 8), d.Fixed(0xcf, 8), int64(d.Fixed(0xcf, 8)), uint32(d.Fixed(0xce, 4))
	if kind != entryBatch || uint64(h.Count)*2 > uint64(d.Len()) { // each command takes at least two bytes
		d.Fail()
	}
	return h
}
