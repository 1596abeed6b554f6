package holder

import (
	"context"

	"github.com/warrenmq/warren/broker/internal/internode/link"
)

// maxUnconfirmedLimits is how many limits a session sends before the leader must confirm some.
// Further changes are coalesced, so a leader that has stopped reading does not make them pile up.
const maxUnconfirmedLimits = 1024

// linkCredit is the delivery limit of a consumer. The leader enforces it for a queue, and the holder
// for direct replies. Guarded by the session's mu.
type linkCredit struct {
	channel  *Channel
	consumer *consumer // nil for direct replies

	limit, delivered uint64
	told             uint64     // the limit that was last sent or reported
	wait             *limitWait // nil unless AwaitLimit is running

	lowered, changed bool   // it is in these lists of limitQueue
	due              uint64 // with changed: the operations below this number are sent first
}

// limitWait is a call of AwaitLimit.
type limitWait struct {
	token     uint64
	drain     bool
	answered  bool // by the leader
	abandoned bool
	done      chan struct{}
}

// limitQueue holds a session's unsent limits. They are not operations of its log, because only a
// consumer's latest limit matters, and they would separate settlements that can be merged.
type limitQueue struct {
	lowered     fifo[*linkCredit] // sent before any operation, which could be a requeue
	changed     fifo[*linkCredit]
	unconfirmed int
	waits       map[uint64]*linkCredit // by token
	lastToken   uint64

	notice link.Notice // the message being sent; guarded by the session's sending
	limit  link.Limit
}

// EnableCredit gives each later consumer of the channel a delivery limit, initially 0, instead of a
// prefetch count. The channel must not have consumers yet.
func EnableCredit(ch *Channel) {
	ch.configure(func(settings *link.Settings) {
		if settings.LinkCredit = true; ch.session.limits == nil {
			ch.session.limits = &limitQueue{waits: map[uint64]*linkCredit{}}
		}
	})
}

// newCredit returns the credit of a new consumer, or nil without EnableCredit. c is nil for direct
// replies. The caller holds the session's mu.
func (ch *Channel) newCredit(c *consumer) *linkCredit {
	if !ch.settings.LinkCredit {
		return nil
	}
	return &linkCredit{channel: ch, consumer: c}
}

// creditOf returns the credit of a consumer, or nil. The caller holds the session's mu.
func (ch *Channel) creditOf(tag string) *linkCredit {
	switch c := ch.byTag.Get(tag); {
	case ch.closed:
	case c != nil:
		return c.credit
	case ch.replies.tag == tag:
		return ch.replies.credit
	}
	return nil
}

// allows reports whether the limit allows another delivery. l may be nil.
func (l *linkCredit) allows() bool { return l == nil || l.delivered < l.limit }

// use counts a delivery. l may be nil.
func (l *linkCredit) use() {
	if l != nil {
		l.delivered++
	}
}

// SetLimit sets the total number of deliveries that a consumer may get. The leader may hear of it
// only at SendSettlements. Waiting direct replies are delivered before it returns.
func SetLimit(ch *Channel, tag string, limit uint64) {
	s := ch.session
	s.mu.Lock()
	defer s.mu.Unlock()
	l := ch.creditOf(tag)
	if l == nil {
		return
	}
	l.abandonWait()
	if limit == l.limit {
		return
	}
	switch l.limit = limit; {
	case l.consumer == nil:
		ch.flushReplies()
	case limit >= l.told:
		l.enqueue()
	case !l.lowered:
		*s.limits.lowered.push(), l.lowered = l, true
	}
}

// enqueue has the limit sent after the operations so far. A limit that is already queued keeps its
// place, unless it is awaited.
func (l *linkCredit) enqueue() {
	s := l.channel.session
	if !l.changed || l.wait != nil {
		l.due = s.log.tail()
	}
	if !l.changed {
		*s.limits.changed.push(), l.changed = l, true
	}
}

// AwaitLimit waits until the leader has applied a consumer's limit and the deliveries under earlier
// limits have arrived, or the consumer ends. With drain, the consumer first gets what is ready for
// it, and its limit then falls to its deliveries. If ctx ends first, the limit stays.
func AwaitLimit(ctx context.Context, ch *Channel, tag string, drain bool) error {
	s := ch.session
	s.mu.Lock()
	defer s.mu.Unlock()
	if l := ch.creditOf(tag); l != nil {
		if err := ctx.Err(); err != nil {
			return err
		}
		l.endWait()
		s.limits.lastToken++
		w := &limitWait{token: s.limits.lastToken, drain: drain, done: make(chan struct{})}
		l.wait, s.limits.waits[w.token] = w, l
		l.enqueue()
		s.mu.Unlock()
		s.flush()
		select {
		case <-w.done:
		case <-ctx.Done():
		}
		s.mu.Lock()
		if l.wait == w {
			l.abandonWait()
		}
		if w.abandoned {
			return ctx.Err()
		}
	}
	if s.over && s.reason != "" {
		return s.endError()
	}
	return nil
}

// endWait lets AwaitLimit return, if it is running. l may be nil.
func (l *linkCredit) endWait() {
	if l != nil && l.wait != nil {
		delete(l.channel.session.limits.waits, l.wait.token)
		close(l.wait.done)
		l.wait = nil
	}
}

// abandonWait ends an AwaitLimit whose context has ended. The limit is sent again, which stops the
// leader's drain or restores what that has lowered.
func (l *linkCredit) abandonWait() {
	if s := l.channel.session; l.wait != nil {
		l.wait.abandoned = true
		l.endWait()
		l.enqueue()
		s.holder.outbox.flushLater(s)
	}
}

// finishWait completes an AwaitLimit that the leader has answered, unless it drains direct replies
// that are still waiting. l may be nil.
func (l *linkCredit) finishWait() {
	if l == nil || l.wait == nil || !l.wait.answered {
		return
	}
	if ch := l.channel; l.wait.drain {
		if l.consumer == nil && l.allows() && ch.replies.backlog.len()+ch.replies.arriving > 0 {
			return
		}
		l.limit, l.told = l.delivered, l.delivered
	}
	l.endWait()
}

// limitApplied handles the event link.LimitApplied. The caller holds mu.
func (s *Session) limitApplied(token uint64) {
	if l := s.limits.waits[token]; l != nil {
		l.wait.answered = true
		l.finishWait()
	}
}

// limitsConfirmed handles the event link.LimitsConfirmed. The caller holds mu.
func (s *Session) limitsConfirmed() {
	s.limits.unconfirmed -= maxUnconfirmedLimits / 2
	if s.hasDueLimit() {
		s.holder.outbox.flushLater(s)
	}
}

// hasDueLimit reports whether a limit is the next thing to send. The caller holds mu.
func (s *Session) hasDueLimit() bool { return s.limits != nil && s.limits.isDue(s.sent, s.log.tail()) }

// isDue takes the numbers of the session's next operation to send, and to add.
func (q *limitQueue) isDue(sent, tail uint64) bool {
	open := q.unconfirmed < maxUnconfirmedLimits
	if q.lowered.len() > 0 {
		return open || sent < tail // the log bounds the operations
	}
	return open && q.changed.len() > 0 && (*q.changed.at(q.changed.head)).due <= sent
}

// next removes the limit that is due, and returns its notice. The caller holds the session's sending
// and mu.
func (q *limitQueue) next() *link.Notice {
	var l *linkCredit
	q.unconfirmed++
	q.limit = link.Limit{Confirm: q.unconfirmed%(maxUnconfirmedLimits/2) == 0}
	if q.lowered.len() > 0 {
		l = *q.lowered.at(q.lowered.head)
		q.lowered.pop(1)
		l.lowered = false
	} else {
		l = *q.changed.at(q.changed.head)
		q.changed.pop(1)
		if l.changed = false; l.wait != nil {
			q.limit.Token, q.limit.Drain = l.wait.token, l.wait.drain
		}
	}
	if c := l.consumer; c != nil {
		q.limit.Consumer, q.limit.Tag = c.ID, c.Consumer.Tag
	}
	q.limit.Total, l.told = l.limit, l.limit
	q.notice = link.Notice{Kind: link.SetLimit, Channel: l.channel.number, Limit: &q.limit}
	return &q.notice
}

// restart prepares for a new leader, which learns the limits from the report. q may be nil.
func (q *limitQueue) restart() {
	if q != nil {
		q.unconfirmed = 0
		for _, l := range q.waits {
			l.enqueue()
		}
	}
}
