package holder

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/internal/internode/link"
	"github.com/warrenmq/warren/broker/internal/limit/waits"
)

const (
	// maxSpare is the number of publishes that a session may have admitted ahead of time.
	maxSpare = 256
	// A session asks for more admissions at once while it needs them more often than spareInterval.
	spareInterval = 20 * time.Millisecond
)

// gate tracks whether the leader must admit a session's publishes, because the session is throttled
// or has a rate limit.
type gate struct {
	on atomic.Bool

	mu       sync.Mutex
	admitted uint64 // publishes that may be sent without asking
	spare    uint64 // how many the last request asked for in advance
	asked    time.Time
}

func (g *gate) set(on bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.on.Store(on)
	g.admitted = 0
}

// allows reports whether n publishes may be sent, and with take also counts them.
func (g *gate) allows(n int, take bool) bool {
	if !g.on.Load() {
		return true
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.admitted < uint64(n) {
		return false
	}
	if take {
		g.admitted -= uint64(n)
	}
	return true
}

// nextSpare returns how many publishes to ask for in advance. It is 0 for a slow publisher, which
// would only withhold a shared rate from others.
func (g *gate) nextSpare() uint64 {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.spare = min(2*g.spare+1, maxSpare); time.Since(g.asked) > spareInterval {
		g.spare = 0
	}
	g.asked = time.Now()
	return g.spare
}

func (g *gate) admit(n uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.admitted += n
}

// HeldUp is broker.Session.HeldUp.
func (s *Session) HeldUp() bool { return s.holder.Blocked() || !s.gate.allows(1, false) }

// LetIn is broker.Session.LetIn.
func (s *Session) LetIn(n int) bool { return !s.holder.Blocked() && s.gate.allows(n, true) }

// admit waits until alarms, throttling and rate limits allow n messages. n is 0 for a part of a body.
func (s *Session) admit(ctx context.Context, n int) error {
	if !s.HeldUp() && s.LetIn(n) {
		return nil
	}
	r := link.Request{Kind: link.Admit, Count: uint64(n)}
	if n > 0 {
		r.Spare = s.gate.nextSpare()
	}
	for {
		if _, err := s.call(ctx, &call{request: r, accept: func(a *link.Answer) { s.gate.admit(a.Count) }}); err != nil {
			return err
		}
		// The leader may not know of the alarm yet; see alarmCarryOver.
		reason, changed := s.holder.Flow()
		if reason == "" {
			return nil
		}
		s.waits.Begin(waits.Alarm)
		select {
		case <-changed:
		case <-s.ended:
		case <-ctx.Done():
		}
		s.waits.End(waits.Alarm)
		if err := ctx.Err(); err != nil {
			return err
		}
		if !s.holder.Blocked() {
			return nil
		}
		r = link.Request{Kind: link.Admit} // the rate limits have counted the messages
	}
}

// HoldPublish is broker.Session.HoldPublish.
func (s *Session) HoldPublish() (release func()) {
	if s.HeldUp() {
		return func() {}
	}
	s.notify(&link.Notice{Kind: link.Hold})
	return func() { s.notify(&link.Notice{Kind: link.Release}) }
}
