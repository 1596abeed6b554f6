package command

import "github.com/warrenmq/warren/fsm/internal/base/wire"

// Purge removes all messages of a queue except those that are reserved for delivery, await
// dead-lettering, or are listed in Held as unacknowledged. Result.Messages is the number removed.
//
// It also removes the scheduled messages, unless Held ends with math.MaxInt64 to spare newer ones.
type Purge struct {
	Queue uint64
	Held  []Run
}

func (Purge) opcode() Opcode { return OpPurge }

func (c Purge) appendTo(b []byte) []byte {
	return appendRuns(wire.AppendUint(wire.AppendArray(b, 2), c.Queue), c.Held)
}

func decodePurge(d *Decoder) Command {
	d.ExpectArray(2)
	return &Purge{Queue: d.Uint(), Held: d.runs(nil)}
}

// Expire removes the messages in Runs that have expired by the log entry's timestamp and skips the
// others. Result.Messages is the number removed. The broker must not list unacknowledged messages,
// nor deliver a listed message before the command is applied (rule 3).
type Expire struct {
	Queue uint64
	Runs  []Run
}

func (Expire) opcode() Opcode { return OpExpire }

func (c Expire) appendTo(b []byte) []byte {
	return appendRuns(wire.AppendUint(wire.AppendArray(b, 2), c.Queue), c.Runs)
}

func decodeExpire(d *Decoder) Command {
	d.ExpectArray(2)
	return &Expire{Queue: d.Uint(), Runs: d.runs(nil)}
}

// Trim drops up to Limit ready messages from a queue that exceeds its length limits.
// Result.Messages is the number dropped. The broker repeats the command until Machine.Overfull no
// longer lists the queue.
type Trim struct {
	Queue uint64
	Limit uint32
}

func (Trim) opcode() Opcode { return OpTrim }

func (c Trim) appendTo(b []byte) []byte {
	return wire.AppendUint(wire.AppendUint(wire.AppendArray(b, 2), c.Queue), uint64(c.Limit))
}

func decodeTrim(d *Decoder) Command {
	d.ExpectArray(2)
	return &Trim{Queue: d.Uint(), Limit: d.Uint32()}
}

// DeleteMessages removes the live messages in Runs, none of which may be unacknowledged (rule 3).
// Result.Messages is the number removed. From feature level 24, Queue may hold delayed messages.
type DeleteMessages struct {
	Queue uint64
	Runs  []Run
}

func (DeleteMessages) opcode() Opcode { return OpDeleteMessages }

func (c DeleteMessages) appendTo(b []byte) []byte {
	return appendRuns(wire.AppendUint(wire.AppendArray(b, 2), c.Queue), c.Runs)
}

func decodeDeleteMessages(d *Decoder) Command {
	d.ExpectArray(2)
	return &DeleteMessages{Queue: d.Uint(), Runs: d.runs(nil)}
}

// TrashMessages is like DeleteMessages, but the trash keeps the messages if it can.
type TrashMessages DeleteMessages

func (TrashMessages) opcode() Opcode { return OpTrashMessages }

func (c TrashMessages) appendTo(b []byte) []byte { return DeleteMessages(c).appendTo(b) }

func decodeTrashMessages(d *Decoder) Command {
	return (*TrashMessages)(decodeDeleteMessages(d).(*DeleteMessages))
}

// DeleteCorrupt removes the messages in Runs, which no node can read. Unlike DeleteMessages, it also
// removes claimed, dying and delayed messages, and those of a stream. None may be unacknowledged,
// except in a stream. Result.Messages is the number removed, of which Result.Routed were claimed.
type DeleteCorrupt struct {
	Queue uint64
	Runs  []Run
}

func (DeleteCorrupt) opcode() Opcode { return OpDeleteCorrupt }

func (c DeleteCorrupt) appendTo(b []byte) []byte { return DeleteMessages(c).appendTo(b) }

func decodeDeleteCorrupt(d *Decoder) Command {
	d.ExpectArray(2)
	return &DeleteCorrupt{Queue: d.Uint(), Runs: d.runs(nil)}
}
