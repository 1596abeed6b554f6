package fsm

import "strings"

// MaxCopiedSequence bounds the sequences of a CopyToStream, so that offsets stay exact in JSON.
const MaxCopiedSequence = 1 << 52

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
	if max(q.stream.cursors[c.Cursor].next, 1) != c.From {
		return nil, refuse(ResourceLocked, "cursor '%s' of stream '%s' in vhost '%s' has moved", c.Cursor, q.name, q.vhost.name)
	}
	return q, q.checkCursorLimits(c.Cursor)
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
