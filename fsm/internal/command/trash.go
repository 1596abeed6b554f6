package command

import "github.com/warrenmq/warren/fsm/internal/base/wire"

// TrashCause is why entries of the trash are deleted.
type TrashCause uint8

// The causes are stored in the log.
const (
	TrashRequested TrashCause = iota // by an operator, or with the vhost
	TrashEnded                       // the vhost's time has passed
	TrashForDisk                     // the trash exceeded its share of the spare disk space
	TrashForMemory
	TrashForCount // the trash had too many entries
)

// String returns the cause's name in the API and the metrics.
func (c TrashCause) String() string {
	return [...]string{"requested", "ended", "disk", "memory", "count"}[c]
}

// DeleteTrash deletes entries of the trash for good. It passes over missing entries and, for TrashEnded,
// those that have not ended. Result.Routed is the number of entries, and Result.Messages that of their
// messages.
type DeleteTrash struct {
	Cause   TrashCause
	Entries []uint64 // their IDs
}

func (DeleteTrash) opcode() Opcode { return OpDeleteTrash }

func (c DeleteTrash) appendTo(b []byte) []byte {
	b = wire.AppendArray(wire.AppendUint(wire.AppendArray(b, 2), uint64(c.Cause)), len(c.Entries))
	for _, id := range c.Entries {
		b = wire.AppendUint(b, id)
	}
	return b
}

func decodeDeleteTrash(d *Decoder) Command {
	d.ExpectArray(2)
	cause := d.Uint()
	if cause > uint64(TrashForCount) {
		d.Fail()
	}
	c := &DeleteTrash{Cause: TrashCause(cause)}
	for n := d.Array(); n > 0 && !d.Failed(); n-- {
		c.Entries = append(c.Entries, d.Uint())
	}
	return c
}

// PutTrashTime sets how long the entries in a vhost's trash last after their last change, including the
// existing ones. 0 turns the vhost's trash off.
type PutTrashTime struct {
	Vhost uint64
	Time  uint64 // in ms
}

func (PutTrashTime) opcode() Opcode { return OpPutTrashTime }

func (c PutTrashTime) appendTo(b []byte) []byte {
	return wire.AppendUint(wire.AppendUint(wire.AppendArray(b, 2), c.Vhost), c.Time)
}

func decodePutTrashTime(d *Decoder) Command {
	d.ExpectArray(2)
	return &PutTrashTime{Vhost: d.Uint(), Time: d.Uint()}
}
