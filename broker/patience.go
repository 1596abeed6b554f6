package broker

import (
	"time"

	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// ackPatience is how long acknowledgements wait for others to go with them into an entry, for nobody waits for them. What is
// left of it when a leader crashes comes again, as what was on its way does.
const ackPatience = 10 * time.Millisecond

// publishPace is the least time between entries that only have publishes of clients who go on publishing meanwhile.
const publishPace = 2 * time.Millisecond

// patience says when an entry is cut although it would have acknowledgements only, or publishes of clients who do not wait for them. Each
// entry has every node sync and wakes a dozen goroutines: where messages come and go one by one, that would be several times as often, and
// the next one would wait behind it. Guarded by the proposer's mu.
type patience struct {
	awaited int       // submissions that are not cut and that somebody waits for
	over    bool      // whatever there is leaves now
	since   time.Time // of the first acknowledgement that no entry took yet; zero without one
	settled time.Time // a consumer last said what became of messages
	timer   *time.Timer
	flowing bool        // publishes of clients who go on are not cut
	last    time.Time   // an entry was cut
	pace    *time.Timer // for the next one; nil unless it runs
}

// patient reports whether nobody waits for a submission.
func (s *submission) patient() bool {
	return s.flowing || s.lazy || s.settling != nil && s.settling.kind == fsm.Acknowledge
}

// settles reports whether a consumer says with it, or may in a transaction, what became of messages.
func (s *submission) settles() bool {
	switch s.command.(type) {
	case *fsm.Settle, *fsm.Transaction:
		return true
	}
	return s.settling != nil
}

// window is how far a lane's client publishes on without its confirms. Guarded by the proposer's mu.
type window struct {
	unconfirmed int       // publishes that are submitted and not finished
	most        int       // of these, lately
	since       time.Time // when most began to count
}

// windowMemory is how long a client is known to publish on without waiting for its confirms.
const windowMemory = time.Second

// goesOn counts a publish and reports whether its client will publish more before this one is confirmed: it had more unconfirmed lately.
// One that has as many as ever may be at the end of its window, and waits.
func (w *window) goesOn(now time.Time) bool {
	w.unconfirmed++
	if now.Sub(w.since) > windowMemory {
		w.since, w.most = now, 0
	}
	if w.unconfirmed < w.most {
		return true
	}
	w.most = w.unconfirmed
	return false
}

// answered reports whether a publish is part of a call: it names where the answer goes, or is one.
func (s *submission) answered() bool {
	properties := amqp091.PropertyBytes(s.publish.Properties)
	return properties.Has(amqp091.PropertyReplyTo) || properties.Has(amqp091.PropertyCorrelationID)
}

// paced reports whether publishes that nobody waits for are to leave now, and otherwise sees to it that they do when it is time. The
// caller holds mu.
func (p *proposer) paced() bool {
	w := &p.patience
	if !w.flowing {
		return false
	}
	left := publishPace - time.Since(w.last)
	if left > 0 && w.pace == nil {
		w.pace = time.AfterFunc(left, func() {
			p.mu.Lock()
			defer p.mu.Unlock()
			w.pace = nil
			p.ready.Signal()
		})
	}
	return left <= 0
}

// submitted hears of a new submission. The caller holds mu.
func (p *proposer) submitted(s *submission) {
	w := &p.patience
	if s.settles() {
		w.settled = time.Now()
	}
	if s.flowing {
		w.flowing = true
		return
	}
	if !s.patient() {
		w.awaited++
		return
	}
	if !w.since.IsZero() {
		return
	}
	w.since = time.Now()
	if w.timer == nil {
		w.timer = time.AfterFunc(ackPatience, p.waitedEnough)
	}
}

// waitedEnough is the timer's. It is not set anew for each entry: when it ends it looks how long is left.
func (p *proposer) waitedEnough() {
	p.mu.Lock()
	defer p.mu.Unlock()
	w := &p.patience
	w.timer = nil
	if p.closed || w.since.IsZero() {
		return
	}
	if left := ackPatience - time.Since(w.since); left > 0 {
		w.timer = time.AfterFunc(left, p.waitedEnough)
		return
	}
	p.hurry()
}

// hurry has whatever waits leave: somebody waits for it after all. The caller holds mu.
func (p *proposer) hurry() {
	p.patience.over = len(p.active) > 0
	if p.due() {
		p.ready.Signal()
	}
}
