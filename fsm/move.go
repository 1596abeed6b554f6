package fsm

import (
	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/base/table"
	"github.com/warrenmq/warren/fsm/internal/command"
	"github.com/warrenmq/warren/fsm/internal/msgstore"
	"github.com/warrenmq/warren/fsm/internal/rules/removal"
	"github.com/warrenmq/warren/fsm/internal/rules/route"
)

func (s *state) applyMove(c *Move) Result {
	q := s.queues[c.Queue]
	r := Result{Parts: make([]Result, len(c.Messages))}
	entry, part := s.trashPart(c.Queue)
	if q == nil {
		if c.Queue < firstTrashPart || s.featureLevel < feature.Trash {
			r = deletedQueue(c.Queue)
		}
	} else if q.stream != nil {
		q, r = nil, notForStreams(q)
	} else {
		s.touch(q)
	}
	limits := moveLimits{source: q, all: c.WithinLimits || part != nil}
	for i := range c.Messages {
		s.entry.part = i
		m := &c.Messages[i]
		if q != nil {
			r.Parts[i] = s.move(q, m, &limits)
		} else if part != nil {
			r.Parts[i] = s.restoreTrashed(entry, part, m, &limits)
		}
		if i < len(r.Parts) && r.Parts[i].Routed > 0 {
			r.Messages++
		}
		if m.Message.Upload != 0 {
			s.uploads.Drop(m.Message.Session, m.Message.Upload)
		}
	}
	return r
}

// move moves one message out of q and returns its entry for Result.Parts.
func (s *state) move(q *queue, m *Moved, limits *moveLimits) Result {
	if q.scheduleKey != nil {
		return s.moveScheduled(q, m, limits)
	}
	p := &m.Message
	if expired, live := q.messages.IsExpired(m.Sequence, s.clock); !live || expired || q.messages.IsClaimed(m.Sequence) {
		return Result{}
	}
	if !s.uploads.HasBody(p) {
		return incompleteUpload(p)
	}
	body := s.uploads.Body(p)
	queues, r := s.moveDestinations(q, m)
	if r.Code != OK {
		return r
	}
	if r := limits.check(queues, s.sizeOf(p, 1)); r.Code != OK {
		return r
	}
	if m.To == 0 {
		if !q.vhost.mayCopy(len(queues) + len(s.router.delays)) {
			return q.vhost.refuseCopies()
		}
		s.countPassage(len(queues))
	}
	s.remove(q, m.Sequence, removal.Forwarded)
	s.steps.beginFrom(MessageMoved, "", q, m.Sequence, p, body)
	defer s.steps.end(Result{})
	routed := len(queues)
	if m.To == 0 {
		s.steps.routed(&s.router)
		routed += len(s.router.delays)
		s.delayRouted(p, body)
	}
	c := s.newContent(len(body))
	*c = msgstore.Content{Exchange: p.Exchange, RoutingKey: p.RoutingKey, Properties: p.Properties, Body: body,
		ID: s.messageID(s.entry.position), Transient: table.IsTransient(p.Properties)}
	s.entry.bodies.Complete(c)
	s.entry.position++
	s.entry.capacityChecked = true
	s.enqueue(queues, c)
	s.entry.capacityChecked = false
	for _, to := range queues {
		if limits.all && to.rules.Expires > 0 { // its period may be about to end
			s.renewLease(to)
		}
	}
	s.counters.moved++
	s.counters.routed += uint64(len(queues))
	return Result{Routed: uint32(routed)}
}

// moveDestinations returns the queues that a moved message goes to, or a refusal. There are none
// only if an exchange delays the message.
func (s *state) moveDestinations(q *queue, m *Moved) ([]*queue, Result) {
	if m.To != 0 {
		to := s.queues[m.To]
		switch {
		case to == nil || to.vhost != q.vhost:
			return nil, deletedQueue(m.To)
		case to == q:
			return nil, alreadyInQueue(q)
		}
		return []*queue{to}, Result{}
	}
	e, r := moveExchange(q.vhost, m.Message.Exchange)
	if r.Code != OK {
		return nil, r
	}
	queues := s.route(e, m.Message.RoutingKey, m.Message.Properties, fromMove)
	if len(queues)+len(s.router.delays) == 0 {
		return nil, noRoute(e, &m.Message)
	}
	return queues, Result{}
}

func alreadyInQueue(q *queue) Result {
	return refuse(PreconditionFailed, "the message is already in queue '%s' in vhost '%s'", q.name, q.vhost.name)
}

// moveExchange returns the exchange that a message is moved through, or a refusal.
func moveExchange(v *vhost, name string) (*exchange, Result) {
	e := v.exchanges[name]
	switch {
	case e == nil:
		return nil, noExchange(v, name)
	case e.internal:
		return nil, refuse(AccessRefused, "cannot publish to internal exchange '%s' in vhost '%s'", e.name, v.name)
	}
	return e, Result{}
}

func noRoute(e *exchange, p *Publish) Result {
	r := refuse(NotFound, "no queue for key '%s' of exchange '%s' in vhost '%s'", p.RoutingKey, p.Exchange, e.vhost.name)
	if e.routes == route.Headers {
		r.Message += "; a headers exchange ignores keys, and no binding leads from the message's headers to a queue"
	}
	return r
}

// CheckMoveRoute returns the refusal that a Move of p through its exchange would get because p
// reaches no queue. It changes nothing and does the bounded work of a Trace. The result is OK if
// that work does not decide the question, and it ignores length limits.
func (m *Machine) CheckMoveRoute(p *Publish) Result {
	t := newTracer(p)
	m.mu.RLock()
	defer m.mu.RUnlock()
	v := stateOf(m).vhosts[p.Vhost]
	if v == nil {
		return command.NoVhost(p.Vhost)
	}
	e, r := moveExchange(v, p.Exchange)
	if r.Code != OK {
		return r
	}
	if !e.vhost.settings.DelayByExchange {
		t.router.delay = 0 // only a delayed exchange delays a moved message
	}
	t.route(e, fromMove)
	// A move bypasses the deduplication of queues, and is routed anew after a delay.
	got := &t.result
	if got.Enqueued+got.Full+got.Duplicates > 0 || got.Delay > 0 || got.Incomplete {
		return Result{}
	}
	return noRoute(e, p)
}

func (s *state) applyDeleteMessages(c *DeleteMessages, why removal.Reason) Result {
	q := s.queues[c.Queue]
	if q == nil {
		return deletedQueue(c.Queue)
	}
	if q.stream != nil {
		return notForStreams(q)
	}
	s.touch(q)
	n := s.removeRuns(q, q.messages.WithoutClaimed(c.Runs), why)
	s.steps.removed(MessageDeleted, "it was selected for deletion", q, c.Runs, n)
	if q.isDelayQueue() && s.featureLevel >= feature.WorkQueues {
		s.pruneDelayed(q)
		s.counters.delayedDiscarded += n
	} else {
		s.counters.discarded += n
	}
	return Result{Messages: n}
}
