package command

import "github.com/warrenmq/warren/fsm/internal/base/wire"

// Once applies a client's request unless it has already succeeded, in which case it fails with
// PreconditionFailed; see Machine.Outcome. Client and Number identify the request, and are
// remembered like the producer and sequence of a publish (rule 5).
type Once struct {
	Client  []byte // 1 to MaxProducerBytes
	Number  uint64
	Command Command // one that the table of opcodes allows in a Once
	Vhost   uint64  // the client's vhost, within which Client is unique, or 0; needs feature level 9
}

func (Once) opcode() Opcode { return OpOnce }

func (c Once) appendTo(b []byte) []byte {
	if c.Vhost == 0 {
		b = wire.AppendArray(b, 2)
	} else {
		b = wire.AppendUint(wire.AppendArray(b, 3), c.Vhost)
	}
	b = wire.AppendUint(wire.AppendBin(b, c.Client), c.Number)
	return Append(b, c.Command)
}

func decodeOnce(d *Decoder) Command {
	c := &Once{}
	fields := d.Array()
	if fields == 3 {
		c.Vhost = d.Uint()
	}
	if fields != 2 && c.Vhost == 0 {
		d.Fail()
	}
	c.Client, c.Number = d.Bin(), d.Uint()
	op := Opcode(d.Byte())
	if len(c.Client) == 0 || len(c.Client) > MaxProducerBytes || !opcodes[op].once {
		d.Fail()
		return c
	}
	c.Command = opcodes[op].decode(d)
	return c
}
