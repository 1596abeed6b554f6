package fsm

import (
	"github.com/warrenmq/warren/fsm/internal/msgstore"
	"github.com/warrenmq/warren/fsm/internal/table"
	"github.com/warrenmq/warren/fsm/internal/wire"
)

// Enqueue appends a message that another broker has already routed to the named queue of
// Message.Vhost. The message keeps its exchange and routing key, which need not match any binding.
// It is neither delayed nor deduplicated, and its CC and BCC headers have no effect. Enqueue fails
// with NotFound, ResourceLocked for an exclusive queue, or QueueFull. It needs feature level 3.
type Enqueue struct {
	Queue   string
	Message Publish // Producer and Sequence are ignored
}

func (Enqueue) opcode() Opcode { return OpEnqueue }

func (c Enqueue) appendTo(b []byte) []byte {
	return c.Message.encode(wire.AppendString(wire.AppendArray(b, 2), c.Queue))
}

func (d *decoder) decodeEnqueue() *Enqueue {
	d.ExpectArray(2)
	c := &Enqueue{Queue: d.Str()}
	d.decodePublish(&c.Message)
	return c
}

func (s *state) checkEnqueue(c *Enqueue) (*queue, Result) {
	p := &c.Message
	v := s.vhosts[p.Vhost]
	if v == nil {
		return nil, noVhost(p.Vhost)
	}
	if r := checkNames(nil, c.Queue, p.Exchange, p.RoutingKey); r.Code != OK {
		return nil, r
	}
	q := v.queues[c.Queue]
	switch {
	case q == nil:
		return nil, refuse(NotFound, "no queue '%s' in vhost '%s'", c.Queue, v.name)
	case q.exclusive:
		return nil, refuse(ResourceLocked, "queue '%s' in vhost '%s' is exclusive", c.Queue, v.name)
	case len(p.Properties) > maxPropertyBytes:
		return nil, refuse(ContentTooLarge, "properties of %d bytes are longer than %d",
			len(p.Properties), maxPropertyBytes)
	}
	if p.Upload != 0 {
		if u := s.upload(p.Session, p.Upload); u == nil || u.received != u.total {
			return nil, refuse(PreconditionFailed, "upload %d is incomplete", p.Upload)
		}
	}
	// The sender retries, so a full queue must not dead-letter the message as well as refuse it.
	if size := s.bodyBytes(p); !v.hasCapacity(size) || q.rules.limited() && !q.hasCapacity(1, size) {
		return nil, queueFull(0)
	}
	return q, Result{}
}

func (s *state) applyEnqueue(c *Enqueue) Result {
	p := &c.Message
	if p.Upload != 0 {
		defer s.dropUpload(p.Session, p.Upload)
	}
	q, r := s.checkEnqueue(c)
	if r.Code != OK {
		return r
	}
	body := p.Body
	if p.Upload != 0 {
		body = s.upload(p.Session, p.Upload).body()
	}
	m := s.newContent(len(body))
	*m = msgstore.Content{Exchange: p.Exchange, RoutingKey: p.RoutingKey, Properties: p.Properties, Body: body,
		ID: [2]uint64{s.index, s.entry.position}, Transient: table.IsTransient(p.Properties)}
	m.Hash = m.Digest()
	s.entry.position++
	s.enqueue([]*queue{q}, m)
	s.counters.published++
	s.counters.routed++
	return Result{Routed: 1, Longest: Backlog{q.number, q.messages.Bytes()}}
}
