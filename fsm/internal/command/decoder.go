package command

import (
	"errors"
	"fmt"

	"github.com/warrenmq/warren/fsm/internal/base/wire"
)

// ErrEntry means that a log entry was not produced by a Batch of a supported version.
var ErrEntry = errors.New("malformed log entry")

// Decoder reads a log entry: its header, then an opcode and a command at a time. The strings and
// slices of a decoded command alias the entry. A Decoder escapes to the heap, so callers reuse it.
type Decoder struct{ wire.Decoder }

// NewDecoder returns a decoder that reads b.
func NewDecoder(b []byte) Decoder { return Decoder{wire.NewDecoder(b)} }

// Header decodes the header of an entry. The caller checks its version and Failed.
func (d *Decoder) Header() (h Header) {
	h.Version = d.Byte()
	kind := d.Byte()
	d.ExpectArray(4)
	h.Term, h.Number, h.Clock, h.Count = d.Fixed(0xcf, 8), d.Fixed(0xcf, 8), int64(d.Fixed(0xcf, 8)), uint32(d.Fixed(0xce, 4))
	if kind != entryBatch || uint64(h.Count)*2 > uint64(d.Len()) { // each command takes at least two bytes
		d.Fail()
	}
	return h
}

// Command decodes the command that follows opcode op, and returns a pointer to its struct.
func (d *Decoder) Command(op Opcode) (Command, error) {
	decode := opcodes[op].decode
	if decode == nil {
		return nil, fmt.Errorf("%w: command %d is unknown to this release: upgrade this node to the leader's version",
			ErrEntry, op)
	}
	c := decode(d)
	if d.Failed() {
		return nil, fmt.Errorf("%w: cannot decode command %d", ErrEntry, op)
	}
	return c, nil
}
