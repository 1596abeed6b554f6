package command

import "github.com/warrenmq/warren/fsm/internal/wire"

// Once applies a client's request unless it has already succeeded, in which case it fails with
// PreconditionFailed; see Machine.Outcome. Client and Number identify the request, and are
// remembered like the producer and sequence of a publish (rule 5).
type Once struct {
	Client  []byte // 1 to MaxProducerBytes
	Number  uint64
	Command Command // one that the table of opcodes allows in a Once
}

func (Once) opcode() Opcode { return OpOnce }

func (c Once) appendTo(b []byte) []byte {
	b = wire.AppendUint(wire.AppendBin(wire.AppendArray(b, 2), c.Client), c.Number)
	return Append(b, c.Command)
}

func decodeOnce(d *Decoder) Command {
	d.ExpectArray(2)
	c := &Once{Client: d.Bin(), Number: d.Uint()}
	op := Opcode(d.Byte())
	if len(c.Client) == 0 || len(c.Client) > MaxProducerBytes || !table[op].once {
		d.Fail()
		return c
	}
	c.Command = table[op].decode(d)
	return c
}
