package command

import "github.com/warrenmq/warren/fsm/internal/base/wire"

// ClockOffset records how far real time is ahead of the cluster clock, in ms (rule 14). Offset is the
// best estimate, which timestamps use. If a majority's clocks are right, the true value lies between
// Min and Max.
type ClockOffset struct {
	Offset, Min, Max int64
	First            bool // it is the first record of a leadership
}

func (ClockOffset) opcode() Opcode { return OpClockOffset }

func (c ClockOffset) appendTo(b []byte) []byte {
	b = wire.AppendUint(wire.AppendUint(wire.AppendArray(b, 4), uint64(c.Offset)), uint64(c.Min))
	return wire.AppendBool(wire.AppendUint(b, uint64(c.Max)), c.First)
}

func decodeClockOffset(d *Decoder) Command {
	d.ExpectArray(4)
	return &ClockOffset{Offset: int64(d.Uint()), Min: int64(d.Uint()), Max: int64(d.Uint()), First: d.Bool()}
}
