package command

import (
	"math"

	"github.com/warrenmq/warren/fsm/internal/base/wire"
)

// ScaleLimits sets the cluster's limits on MQTT sessions, retained messages, users and permissions to a
// percentage of their base values. A value below 100 counts as 100. Lower limits remove nothing.
type ScaleLimits struct{ Percent uint16 }

func (ScaleLimits) opcode() Opcode { return OpScaleLimits }

func (c ScaleLimits) appendTo(b []byte) []byte {
	return wire.AppendUint(wire.AppendArray(b, 1), uint64(c.Percent))
}

func decodeScaleLimits(d *Decoder) Command {
	d.ExpectArray(1)
	return &ScaleLimits{Percent: uint16(d.uintUpTo(math.MaxUint16))}
}
