package command

import "github.com/warrenmq/warren/fsm/internal/base/wire"

// Matched applies a change of policies, a PutQueue, a PutExchange or a Once, with the policy
// patterns already matched against the names. It has the same effect as its Command and only saves
// time. Machine.MatchPolicies builds it.
type Matched struct {
	Vhost    uint64
	Policies uint64   // digest of the vhost's policies; if they have changed, Matches is ignored
	Upto     uint64   // the highest object number that Matches covers
	Matches  []uint64 // the objects whose policies change; see matchList in package fsm
	Command  Command
}

func (Matched) opcode() Opcode { return OpMatched }

func (c Matched) appendTo(b []byte) []byte {
	b = wire.AppendUint(wire.AppendUint(wire.AppendUint(wire.AppendArray(b, 4), c.Vhost), c.Policies), c.Upto)
	b = wire.AppendArray(b, len(c.Matches))
	for _, m := range c.Matches {
		b = wire.AppendUint(b, m)
	}
	return Append(b, c.Command)
}

func decodeMatched(d *Decoder) Command {
	d.ExpectArray(4)
	c := &Matched{Vhost: d.Uint(), Policies: d.Uint(), Upto: d.Uint()}
	for n := d.Array(); n > 0 && !d.Failed(); n-- {
		c.Matches = append(c.Matches, d.Uint())
	}
	switch op := Opcode(d.Byte()); op {
	case OpPutPolicy, OpPutPolicies, OpDeletePolicy, OpPutQueue, OpPutExchange, OpOnce:
		c.Command = opcodes[op].decode(d)
	default:
		d.Fail()
	}
	return c
}
