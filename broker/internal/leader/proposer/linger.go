package proposer

import (
	"time"

	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// maxLinger is the longest time that a command waits to share an entry with others. If the leader
// crashes while acknowledgements wait, their messages are redelivered, as for those in flight.
const maxLinger = 10 * time.Millisecond

// publishLinger is the minimum interval between log entries that contain only publishes whose
// clients are not waiting for the confirms.
const publishLinger = 2 * time.Millisecond

// linger decides when a small entry is cut; see the package comment. Guarded by the proposer's mu.
type linger struct {
	dueAt      time.Time // when the first of the queued commands is due; zero if there are none
	returns    returns
	lastSettle time.Time // when a consumer last settled messages
	lastCut    time.Time // when the last log entry was assembled
	timer      *time.Timer
	timerAt    time.Time // when timer wakes Run; zero unless it is armed
}

// isLazy reports whether no client waits for a submission.
func (s *Submission) isLazy() bool {
	return s.Lazy || s.Settlement != nil && s.Settlement.Kind() == fsm.Acknowledge
}

// isAwaited reports whether a client may react to the result of a submission.
func (s *Submission) isAwaited() bool { return s.isPublish() || s.Done != nil && !s.isLazy() }

// settles reports whether a submission settles deliveries. It assumes that every transaction does.
func (s *Submission) settles() bool {
	switch s.Command.(type) {
	case *fsm.Settle, *fsm.Transaction:
		return true
	}
	return s.Settlement != nil
}

// pipeline estimates how many publishes a client sends without waiting for confirms. Guarded by the
// proposer's mu.
type pipeline struct {
	unconfirmed int       // publishes submitted and not finished
	depth       int       // recent maximum number of unconfirmed publishes
	since       time.Time // when depth was last reset
}

// activityWindow is how long the proposer remembers a client's maximum number of unconfirmed
// publishes, and how long after a settlement it regards messages as being consumed.
const activityWindow = time.Second

// addPublish counts a publish and reports whether its client is expected to publish more before the
// confirm, because it recently had more publishes unconfirmed. A client at its recent maximum may
// have filled its window and be waiting.
func (p *pipeline) addPublish(now time.Time) bool {
	p.unconfirmed++
	if now.Sub(p.since) > activityWindow {
		p.since, p.depth = now, 0
	}
	if p.unconfirmed < p.depth {
		return true
	}
	p.depth = p.unconfirmed
	return false
}

// isRPC reports whether a publish looks like an RPC request or reply, which is sensitive to
// latency.
func (s *Submission) isRPC() bool {
	properties := amqp091.PropertyBytes(s.Publish.Properties)
	return properties.Has(amqp091.PropertyReplyTo) || properties.Has(amqp091.PropertyCorrelationID)
}

// noteSubmission records when a new submission is due. The caller holds mu.
func (l *linger) noteSubmission(q *Queue, s *Submission, now time.Time) {
	if s.settles() {
		l.lastSettle = now
	}
	if s.isAwaited() {
		l.returns.count(q, now)
	}
	switch {
	case s.isPublish() && q.addPublish(now) && !s.isRPC():
		l.dueBy(l.lastCut.Add(publishLinger))
	case s.isLazy():
		l.dueBy(now.Add(maxLinger))
	default:
		l.dueBy(now)
	}
}

func (l *linger) dueBy(t time.Time) {
	if l.dueAt.IsZero() || t.Before(l.dueAt) {
		l.dueAt = t
	}
}

// hasLingered reports whether a small entry should be cut now. If not, it has Run woken in time. The
// caller holds mu.
func (p *Proposer) hasLingered() bool {
	at := p.dueAt
	if r := &p.returns; r.arrived < r.expected && r.deadline.After(at) {
		at = r.deadline
	}
	left := time.Until(at)
	if left > 0 && (p.timerAt.IsZero() || at.Before(p.timerAt)) {
		p.timerAt = at
		if p.timer == nil {
			p.timer = time.AfterFunc(left, p.onTimer)
		} else {
			p.timer.Reset(left)
		}
	}
	return left <= 0
}

func (p *Proposer) onTimer() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.timerAt = time.Time{}
	p.wakeIfDue()
}

// noteCut records that an entry was cut. The caller holds mu.
func (l *linger) noteCut() {
	l.lastCut = time.Now()
	if !l.timerAt.IsZero() {
		l.timer.Stop()
		l.timerAt = time.Time{}
	}
}

// flush makes the queued submissions due, because a caller has started to wait for them. The caller
// holds mu.
func (p *Proposer) flush() {
	if len(p.active) > 0 {
		p.dueBy(time.Now())
		p.wakeIfDue()
	}
}
