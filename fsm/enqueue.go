package fsm

import (
	"strings"

	"github.com/warrenmq/warren/fsm/internal/base/table"
	"github.com/warrenmq/warren/fsm/internal/command"
	"github.com/warrenmq/warren/fsm/internal/msgstore"
)

// checkEnqueue returns the queue of a message. scheduled says that the message has a due time of its own.
func (s *state) checkEnqueue(name string, p *Publish, scheduled bool) (*queue, Result) {
	v := s.vhosts[p.Vhost]
	if v == nil {
		return nil, command.NoVhost(p.Vhost)
	}
	if r := command.CheckNames(nil, name, p.Exchange, p.RoutingKey); r.Code != OK {
		return nil, r
	}
	q := v.queues[name]
	switch {
	case q == nil:
		return nil, noQueue(v, name)
	case q.exclusive:
		return nil, refuse(ResourceLocked, "queue '%s' in vhost '%s' is exclusive", name, v.name)
	case scheduled && !q.canSchedule():
		return nil, refuseScheduled(q)
	case len(p.Properties) > maxPropertyBytes:
		return nil, refuse(ContentTooLarge, "properties of %d bytes are longer than %d",
			len(p.Properties), maxPropertyBytes)
	}
	if !s.uploads.HasBody(p) {
		return nil, incompleteUpload(p)
	}
	// The sender retries, so a full queue neither dead-letters the message nor drops an older one.
	size := s.sizeOf(p, 1)
	if !v.hasCapacity(size) || !scheduled && !q.fitsWithoutDropping(size.Bodies) && s.earlyBy(q, p.Properties, s.clock) == 0 {
		return nil, queueFull(0)
	}
	return q, Result{}
}

// fitsWithoutDropping reports whether one more message leaves the queue within its length limits,
// whatever its overflow mode.
func (q *queue) fitsWithoutDropping(bytes uint64) bool {
	if !q.rules.Limited() || q.pendingClaims > 0 {
		return true
	}
	count, size := q.ready()
	return !q.rules.Exceeded(count+1, size+bytes)
}

func (s *state) applyEnqueue(c *Enqueue) Result { return s.enqueueAll(c, nil, nil, Result{}) }

// enqueueAll appends the messages, each at or above its entry in sequences if that is not nil. It
// schedules those that are early, or all of them if due is not nil. If r is a refusal, it only drops
// their uploads.
func (s *state) enqueueAll(c *Enqueue, sequences []uint64, due []int64, r Result) Result {
	for i := range c.Messages {
		p := &c.Messages[i]
		if r.Code == OK {
			q, refusal := s.checkEnqueue(c.Queue, p, due != nil)
			if r.Code, r.Message = refusal.Code, refusal.Message; r.Code == OK {
				if sequences != nil {
					q.messages.SkipTo(sequences[i])
				}
				s.steps.beginAt(q, p, s.uploads.Body(p))
				if due != nil {
					now := s.realNow()
					q = s.scheduleAdmitted(q, p, min(max(due[i], now), now+table.MaxExpiration+1)-now)
				} else if ms := s.earlyBy(q, p.Properties, s.clock); ms > 0 {
					q = s.scheduleAdmitted(q, p, ms)
				} else {
					s.enqueueRouted(q, p)
				}
				s.steps.end(Result{})
				s.counters.published++
				r.Messages++
				r.Routed, r.Longest = 1, Backlog{Queue: q.number, Bytes: q.messages.Bytes(), Stored: q.messages.StoredBytes()}
			}
		}
		if p.Upload != 0 {
			s.uploads.Drop(p.Session, p.Upload)
		}
	}
	return r
}

func (s *state) enqueueRouted(q *queue, p *Publish) {
	body := s.uploads.Body(p)
	m := s.newContent(len(body))
	*m = msgstore.Content{Exchange: p.Exchange, RoutingKey: p.RoutingKey, Properties: p.Properties, Body: body,
		ID: s.messageID(s.entry.position), Transient: table.IsTransient(p.Properties)}
	s.entry.bodies.Complete(m)
	s.entry.position++
	refused, _ := s.enqueue([]*queue{q}, m)
	s.counters.routed += uint64(1 - refused)
}

// MaxCopiedSequence bounds the sequences of a CopyToStream, so that offsets stay exact in JSON.
const MaxCopiedSequence = 1 << 52

// checkCopy returns the stream of a command that is valid and continues at its cursor.
func (s *state) checkCopy(c *CopyToStream) (*queue, Result) {
	if len(c.Messages) == 0 || len(c.Sequences) != len(c.Messages) ||
		len(c.Origins) != 0 && len(c.Origins) != len(c.Messages) {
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
	q, r := s.checkEnqueue(c.Queue, &c.Messages[0], false)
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
	if r = s.enqueueAll(&c.Enqueue, c.Sequences, nil, r); r.Messages == 0 {
		return r
	}
	at, exists := q.stream.cursors[c.Cursor]
	if !exists {
		at = cursor{name: strings.Clone(c.Cursor), number: s.nextNumber()}
	}
	at.next, at.updated, at.origin = c.Sequences[r.Messages-1]+1, s.clock, 0
	if len(c.Origins) > 0 {
		at.origin = c.Origins[r.Messages-1]
	}
	s.storeCursor(q, at)
	return r
}
