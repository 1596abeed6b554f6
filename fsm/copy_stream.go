package fsm

import (
	"strings"

	"github.com/warrenmq/warren/fsm/internal/wire"
)

// MaxCopiedSequence bounds the sequences of a CopyToStream, so that offsets stay exact in JSON.
const MaxCopiedSequence = 1 << 52

// CopyToStream is an Enqueue of messages from another stream, in which they have the ascending
// Sequences. A message keeps its sequence, unless the stream has assigned that already, in which
// case it gets the next one. A copy's sequence is thus never below the original's.
//
// The stream's cursor named Cursor records the sequence in the other stream at which the copy
// continues, atomically with the messages. It counts as 1 while it does not exist. Unless it is at
// From, the command fails with ResourceLocked and has no effect, so no message is copied twice or
// left out. It needs feature level 7.
type CopyToStream struct {
	Enqueue
	Sequences []uint64 // one for each message; the first is at least From
	Cursor    string
	From      uint64
}

func (CopyToStream) opcode() Opcode { return OpCopyToStream }

func (c CopyToStream) appendTo(b []byte) []byte {
	b = wire.AppendUint(c.Enqueue.appendTo(wire.AppendArray(b, 4)), uint64(len(c.Sequences)))
	for _, sequence := range c.Sequences {
		b = wire.AppendUint(b, sequence)
	}
	return wire.AppendUint(wire.AppendString(b, c.Cursor), c.From)
}

func (c *CopyToStream) size() int { return c.Enqueue.size() + 9*len(c.Sequences) + len(c.Cursor) }

func (d *decoder) decodeCopyToStream() *CopyToStream {
	d.ExpectArray(4)
	c := &CopyToStream{Enqueue: *d.decodeEnqueue()}
	n := d.Uint()
	if n > MaxEnqueued {
		d.Fail()
		return c
	}
	c.Sequences = make([]uint64, n)
	for i := range c.Sequences {
		c.Sequences[i] = d.Uint()
	}
	c.Cursor, c.From = d.Str(), d.Uint()
	return c
}

// checkCopy returns the stream of a command that is valid and continues at its cursor.
func (s *state) checkCopy(c *CopyToStream) (*queue, Result) {
	if len(c.Messages) == 0 || len(c.Sequences) != len(c.Messages) {
		return nil, refuse(PreconditionFailed, "a copy needs messages, each with an offset")
	}
	next := c.From
	for i, sequence := range c.Sequences {
		if sequence < next || sequence > MaxCopiedSequence || c.Messages[i].Vhost != c.Messages[0].Vhost {
			return nil, refuse(PreconditionFailed, "copied messages need one vhost and ascending offsets below %d",
				uint64(MaxCopiedSequence))
		}
		next = sequence + 1
	}
	if r := CheckCursorName(c.Cursor); r.Code != OK {
		return nil, r
	}
	q, r := s.checkEnqueue(c.Queue, &c.Messages[0])
	if r.Code != OK {
		return nil, r
	}
	if q.stream == nil {
		return nil, refuse(PreconditionFailed, "queue '%s' in vhost '%s' is not a stream", q.name, q.vhost.name)
	}
	switch at, exists := q.stream.cursors[c.Cursor]; {
	case max(at.next, 1) != c.From:
		return nil, refuse(ResourceLocked, "cursor '%s' of stream '%s' in vhost '%s' has moved", c.Cursor, q.name, q.vhost.name)
	case !exists && len(q.stream.cursors) >= MaxCursors:
		return nil, refuse(PreconditionFailed, "cannot create cursor '%s': stream '%s' in vhost '%s' has reached the "+
			"limit of %d cursors", c.Cursor, q.name, q.vhost.name, MaxCursors)
	}
	return q, r
}

func (s *state) applyCopyToStream(c *CopyToStream) Result {
	q, r := s.checkCopy(c)
	if r = s.enqueueAll(&c.Enqueue, c.Sequences, r); r.Messages == 0 {
		return r
	}
	at, exists := q.stream.cursors[c.Cursor]
	if !exists {
		at = cursor{name: strings.Clone(c.Cursor), number: s.nextNumber()}
	}
	at.next, at.updated = c.Sequences[r.Messages-1]+1, s.clock
	s.storeCursor(q, at)
	return r
}
