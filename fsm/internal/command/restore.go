package command

import "github.com/warrenmq/warren/fsm/internal/base/wire"

// These commands load another cluster's export through the log: BeginRestore, the commands that
// ExportReader.Next returns, and FinishRestore. They need feature level 4. Until the restore
// finishes, reads see the earlier state and commands that would change it are refused.
//
// A new leader aborts a restore, and so does the refusal of any of its commands after the first.

// BeginRestore starts a restore. It fails with PreconditionFailed unless the state is empty; see
// Machine.CheckRestore.
type BeginRestore struct {
	// Replace also accepts any state without messages, which FinishRestore then replaces. It needs
	// feature level 21.
	Replace bool
}

func (BeginRestore) opcode() Opcode { return OpBeginRestore }

func (c BeginRestore) appendTo(b []byte) []byte {
	if c.Replace {
		return wire.AppendBool(wire.AppendArray(b, 1), true)
	}
	return wire.AppendArray(b, 0)
}

func decodeBeginRestore(d *Decoder) Command {
	fields := d.Array()
	c := &BeginRestore{Replace: fields == 1 && d.Bool()}
	if fields != 0 && !c.Replace {
		d.Fail()
	}
	return c
}

// RestorePart carries leading bytes of the next RestoreImage, RestoreMessages or RestoreShared.
type RestorePart struct{ Bytes []byte }

func (RestorePart) opcode() Opcode { return OpRestorePart }

func (c RestorePart) appendTo(b []byte) []byte {
	return wire.AppendBin(wire.AppendArray(b, 1), c.Bytes)
}

func decodeRestorePart(d *Decoder) Command {
	d.ExpectArray(1)
	return &RestorePart{Bytes: d.Bin()}
}

// RestoreImage carries the export's manifest, without its files and its messages' states.
type RestoreImage struct{ Bytes []byte }

func (RestoreImage) opcode() Opcode { return OpRestoreImage }

func (c RestoreImage) appendTo(b []byte) []byte { return RestorePart(c).appendTo(b) }

func decodeRestoreImage(d *Decoder) Command {
	d.ExpectArray(1)
	return &RestoreImage{Bytes: d.Bin()}
}

// RestoreMessages carries messages for the queue that has the number Queue in the export.
type RestoreMessages struct {
	Queue uint64
	Bytes []byte
}

func (RestoreMessages) opcode() Opcode { return OpRestoreMessages }

func (c RestoreMessages) appendTo(b []byte) []byte {
	return wire.AppendBin(wire.AppendUint(wire.AppendArray(b, 2), c.Queue), c.Bytes)
}

func decodeRestoreMessages(d *Decoder) Command {
	d.ExpectArray(2)
	return &RestoreMessages{Queue: d.Uint(), Bytes: d.Bin()}
}

// RestoreShared carries messages, each with the list of the queues that have it. It needs feature
// level 18.
type RestoreShared struct{ Bytes []byte }

func (RestoreShared) opcode() Opcode { return OpRestoreShared }

func (c RestoreShared) appendTo(b []byte) []byte { return RestorePart(c).appendTo(b) }

func decodeRestoreShared(d *Decoder) Command {
	d.ExpectArray(1)
	return &RestoreShared{Bytes: d.Bin()}
}

// FinishRestore checks what has arrived against the export's state hash and makes it the state.
// If DefaultUser is not empty, the export's adoption of that user is ignored, so that the nodes'
// settings keep defining it.
type FinishRestore struct {
	DefaultUser string
	// HoldLinks keeps all shovels and federation links from running until ReleaseLinks, if the export
	// has a shovel or an upstream. It needs feature level 18.
	HoldLinks bool
	// ContinueClock keeps the time since the export from counting towards TTLs, delays and retention.
	// It needs feature level 21.
	ContinueClock bool
}

func (FinishRestore) opcode() Opcode { return OpFinishRestore }

func (c FinishRestore) appendTo(b []byte) []byte {
	if c.ContinueClock {
		return wire.AppendBool(wire.AppendBool(wire.AppendString(wire.AppendArray(b, 3), c.DefaultUser), c.HoldLinks), true)
	}
	if c.HoldLinks {
		return wire.AppendBool(wire.AppendString(wire.AppendArray(b, 2), c.DefaultUser), true)
	}
	return wire.AppendString(wire.AppendArray(b, 1), c.DefaultUser)
}

func decodeFinishRestore(d *Decoder) Command {
	fields := d.Array()
	c := &FinishRestore{DefaultUser: d.Str()}
	c.HoldLinks = fields >= 2 && d.Bool()
	c.ContinueClock = fields == 3 && d.Bool()
	if valid := fields == 1 || fields == 2 && c.HoldLinks || c.ContinueClock; !valid {
		d.Fail()
	}
	return c
}

// ReleaseLinks ends the hold of FinishRestore.HoldLinks. It fails with NotFound if there is none.
type ReleaseLinks struct{}

func (ReleaseLinks) opcode() Opcode { return OpReleaseLinks }

func (ReleaseLinks) appendTo(b []byte) []byte { return wire.AppendArray(b, 0) }

func decodeReleaseLinks(d *Decoder) Command {
	d.ExpectArray(0)
	return &ReleaseLinks{}
}

// RecordRecovery holds the messages of a recovered cluster for their consumers, as FinishRestore
// does. ID is the ID that the recovery gave the Raft cluster. The command has no effect if it
// repeats the last ID, and otherwise sets Result.Created.
type RecordRecovery struct{ ID string }

func (RecordRecovery) opcode() Opcode { return OpRecordRecovery }

func (c RecordRecovery) appendTo(b []byte) []byte {
	return wire.AppendString(wire.AppendArray(b, 1), c.ID)
}

func decodeRecordRecovery(d *Decoder) Command {
	d.ExpectArray(1)
	return &RecordRecovery{ID: d.Str()}
}
