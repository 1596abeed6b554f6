package command

import "github.com/warrenmq/warren/fsm/internal/base/wire"

// PutCursor creates a cursor of a stream at the sequence Next, or moves the existing one there. Next
// is clamped to the retained messages. With IfMissing, an existing cursor stays unchanged.
type PutCursor struct {
	Queue     uint64
	Name      string
	Next      uint64
	IfMissing bool
}

func (PutCursor) opcode() Opcode { return OpPutCursor }

func (c PutCursor) appendTo(b []byte) []byte {
	b = wire.AppendString(wire.AppendUint(wire.AppendArray(b, 4), c.Queue), c.Name)
	return wire.AppendBool(wire.AppendUint(b, c.Next), c.IfMissing)
}

func decodePutCursor(d *Decoder) Command {
	d.ExpectArray(4)
	return &PutCursor{Queue: d.Uint(), Name: d.Str(), Next: d.Uint(), IfMissing: d.Bool()}
}

// AdvanceCursor moves a cursor forward to the sequence Next. It has no effect unless the cursor
// still has the given Number. It may be part of a Transaction.
type AdvanceCursor struct {
	Queue        uint64
	Name         string
	Number, Next uint64
}

func (AdvanceCursor) opcode() Opcode { return OpAdvanceCursor }

func (c AdvanceCursor) appendTo(b []byte) []byte {
	b = wire.AppendString(wire.AppendUint(wire.AppendArray(b, 4), c.Queue), c.Name)
	return wire.AppendUint(wire.AppendUint(b, c.Number), c.Next)
}

func decodeAdvanceCursor(d *Decoder) Command {
	d.ExpectArray(4)
	return &AdvanceCursor{Queue: d.Uint(), Name: d.Str(), Number: d.Uint(), Next: d.Uint()}
}

// DeleteCursor deletes a cursor. It fails with NotFound if there is none.
type DeleteCursor struct {
	Queue uint64
	Name  string
}

func (DeleteCursor) opcode() Opcode { return OpDeleteCursor }

func (c DeleteCursor) appendTo(b []byte) []byte {
	return wire.AppendString(wire.AppendUint(wire.AppendArray(b, 2), c.Queue), c.Name)
}

func decodeDeleteCursor(d *Decoder) Command {
	d.ExpectArray(2)
	return &DeleteCursor{Queue: d.Uint(), Name: d.Str()}
}
