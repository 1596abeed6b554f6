package command

// Command is one state change, implemented by the command structs of this package. A Batch carries
// commands. Every node applies each command exactly once, in order, and produces a Result for it.
type Command interface {
	opcode() Opcode
	appendTo(b []byte) []byte
}

// Size limits of commands.
const (
	MaxNameBytes             = 255
	MaxProducerBytes         = 64
	MaxTransactionOperations = 65_536
	MaxTransactionBytes      = 128 << 20
	MaxInlineBody            = 1 << 20   // a larger body is sent as BodyPart commands
	MaxBody                  = 512 << 20 // sum of a body's parts
	MaxUploadBytes           = 1 << 30   // sum of all unfinished uploads
)

// OpcodeOf returns the opcode of a command.
func OpcodeOf(c Command) Opcode { return c.opcode() }

// Append appends the opcode and the fields of c to b.
func Append(b []byte, c Command) []byte { return c.appendTo(append(b, byte(c.opcode()))) }

// Check returns an error if Append would encode c in a form that Apply cannot decode. Such an entry
// would stop every node on every start, so commands built from client input must be checked before
// they are proposed.
func Check(c Command) error {
	var scratch struct { // one allocation for the decoder and a short command
		decoder Decoder
		encoded [64]byte
	}
	d := &scratch.decoder
	*d = NewDecoder(c.appendTo(scratch.encoded[:0]))
	_, err := d.Command(c.opcode())
	if err == nil && d.Len() > 0 {
		err = ErrEntry
	}
	return err
}

// Size returns an upper bound on the number of bytes that Batch.Append adds for c.
func Size(c Command) int {
	const fixed = 128 // covers the opcode, type markers and numbers of any command
	switch c := c.(type) {
	case *Publish:
		return fixed + len(c.Exchange) + len(c.RoutingKey) + len(c.Properties) + len(c.Body) + len(c.Producer)
	case Publish:
		return Size(&c)
	case *PublishMQTT:
		return fixed + Size(&c.Message)
	case *Enqueue:
		return fixed + c.size()
	case Enqueue:
		return Size(&c)
	case *CopyToStream:
		return fixed + c.size()
	case CopyToStream:
		return Size(&c)
	case *AppendToStream:
		return fixed + len(c.Publisher) + len(c.Entries)
	case *EnqueueScheduled:
		return fixed + c.size() + 9*len(c.Due)
	case *Schedule:
		return fixed + Size(&c.Message)
	case RestorePart:
		return fixed + len(c.Bytes)
	case RestoreShared:
		return fixed + len(c.Bytes)
	case RestoreMessages:
		return fixed + len(c.Bytes)
	case *Settle:
		return fixed + 20*len(c.Runs)
	case Settle:
		return Size(&c)
	case *Claim:
		return fixed + 20*len(c.Runs)
	case Claim:
		return fixed + 20*len(c.Runs)
	case *MarkRuns:
		return fixed + 20*(len(c.Add)+len(c.Remove))
	case *Steps:
		return fixed + maxStepBytes*len(c.List)
	case Steps:
		return Size(&c)
	case *Move:
		return fixed + c.size()
	case Move:
		return fixed + c.size()
	case *PublishOrDefer:
		return Size(&c.Transaction) + 2*9
	case *Forward:
		return Size(&c.Transaction) + 9*len(c.Skip)
	case *Transaction:
		n := fixed
		for _, o := range c.Operations {
			n += Size(o)
		}
		return n
	case Transaction:
		return Size(&c)
	}
	return len(c.appendTo(nil)) + 1
}
