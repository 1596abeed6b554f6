package command

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/warrenmq/warren/fsm/internal/base/wire"
)

// Previewed applies a DeleteQueue or a Purge, but removes no message that is newer than a preview of
// the queue. The deletion fails with PreconditionFailed if there is one. The purge keeps them, and
// Result.Routed is their number.
type Previewed struct {
	Upto    Preview
	Command Command
}

// Preview says how far a queue, and the hidden queues that hold messages for it, had got, in
// ascending order of number. All messages of a queue that is not listed are newer.
type Preview []QueueEnd

// QueueEnd is the last sequence that a queue had assigned.
type QueueEnd struct{ Queue, Last uint64 }

// Last returns the last sequence of a queue that the preview covers, or 0.
func (p Preview) Last(queue uint64) uint64 {
	at, found := slices.BinarySearchFunc(p, queue, func(end QueueEnd, queue uint64) int { return cmp.Compare(end.Queue, queue) })
	if !found {
		return 0
	}
	return p[at].Last
}

// String returns the text that clients pass back unchanged, such as 12.300-15.2.
func (p Preview) String() string {
	ends := make([]string, len(p))
	for i, end := range p {
		ends[i] = strconv.FormatUint(end.Queue, 10) + "." + strconv.FormatUint(end.Last, 10)
	}
	return strings.Join(ends, "-")
}

// ParsePreview is the inverse of String. It refuses an empty preview.
func ParsePreview(text string) (p Preview, ok bool) {
	for end := range strings.SplitSeq(text, "-") {
		first, second, _ := strings.Cut(end, ".")
		queue, queueErr := strconv.ParseUint(first, 10, 64)
		last, lastErr := strconv.ParseUint(second, 10, 62)
		if queueErr != nil || lastErr != nil {
			return nil, false
		}
		p = append(p, QueueEnd{queue, last})
	}
	return p, true
}

func (Previewed) opcode() Opcode { return OpPreviewed }

func (c Previewed) appendTo(b []byte) []byte {
	b = wire.AppendArray(wire.AppendArray(b, 1), len(c.Upto))
	for _, end := range c.Upto {
		b = wire.AppendUint(wire.AppendUint(wire.AppendArray(b, 2), end.Queue), end.Last)
	}
	return Append(b, c.Command)
}

func decodePreviewed(d *Decoder) Command {
	d.ExpectArray(1)
	c := &Previewed{}
	for n := d.Array(); n > 0 && !d.Failed(); n-- {
		d.ExpectArray(2)
		c.Upto = append(c.Upto, QueueEnd{Queue: d.Uint(), Last: d.Uint()})
	}
	switch op := Opcode(d.Byte()); op {
	case OpDeleteQueue, OpPurge:
		c.Command = opcodes[op].decode(d)
	default:
		d.Fail()
	}
	return c
}
