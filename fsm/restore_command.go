package fsm

import "github.com/warrenmq/warren/fsm/internal/wire"

// These commands load another cluster's export through the log: BeginRestore, the commands that
// ExportReader.Next returns, and FinishRestore. They need feature level 4. Until the restore
// finishes, reads see the earlier state and commands that would change it are refused.
//
// A new leader aborts a restore, and so does the refusal of any of its commands after the first.

// BeginRestore starts a restore. It fails with PreconditionFailed unless the state is empty; see
// Machine.CheckRestore.
type BeginRestore struct{}

// RestorePart carries leading bytes of the next RestoreImage or RestoreMessages.
type RestorePart struct{ Bytes []byte }

// RestoreImage carries the export's manifest, without its files and its messages' states.
type RestoreImage struct{ Bytes []byte }

// RestoreMessages carries messages for the queue that has the number Queue in the export.
type RestoreMessages struct {
	Queue uint64
	Bytes []byte
}

// FinishRestore checks what has arrived against the export's state hash and makes it the state.
// If DefaultUser is not empty, the export's adoption of that user is ignored, so that the nodes'
// settings keep defining it.
type FinishRestore struct{ DefaultUser string }

func (BeginRestore) opcode() Opcode    { return OpBeginRestore }
func (RestorePart) opcode() Opcode     { return OpRestorePart }
func (RestoreImage) opcode() Opcode    { return OpRestoreImage }
func (RestoreMessages) opcode() Opcode { return OpRestoreMessages }
func (FinishRestore) opcode() Opcode   { return OpFinishRestore }

func (BeginRestore) appendTo(b []byte) []byte { return wire.AppendArray(b, 0) }

func (c RestorePart) appendTo(b []byte) []byte {
	return wire.AppendBin(wire.AppendArray(b, 1), c.Bytes)
}

func (c RestoreImage) appendTo(b []byte) []byte { return RestorePart(c).appendTo(b) }

func (c RestoreMessages) appendTo(b []byte) []byte {
	return wire.AppendBin(wire.AppendUint(wire.AppendArray(b, 2), c.Queue), c.Bytes)
}

func (c FinishRestore) appendTo(b []byte) []byte {
	return wire.AppendString(wire.AppendArray(b, 1), c.DefaultUser)
}

func (d *decoder) decodeRestore(op Opcode) Command {
	switch op {
	case OpBeginRestore:
		d.ExpectArray(0)
		return &BeginRestore{}
	case OpRestorePart:
		d.ExpectArray(1)
		return &RestorePart{Bytes: d.Bin()}
	case OpRestoreImage:
		d.ExpectArray(1)
		return &RestoreImage{Bytes: d.Bin()}
	case OpRestoreMessages:
		d.ExpectArray(2)
		return &RestoreMessages{Queue: d.Uint(), Bytes: d.Bin()}
	}
	d.ExpectArray(1)
	return &FinishRestore{DefaultUser: d.Str()}
}
