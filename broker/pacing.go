package broker

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/fsm"
)

const (
	// paceTime is the time in which the publishers to growing queues may together use up the
	// headroom below a watermark. Their rate thus approaches zero as the watermark nears.
	paceTime = 2 * time.Second
	// maxPause is the longest that one call of Wait blocks, so a throttled publisher never stops
	// entirely.
	maxPause = time.Second
	// trendWindow is how long a queue is observed before it counts as growing.
	trendWindow = time.Second
	// growthDivisor defines growth: a queue is growing if more than this fraction of the bytes that
	// arrived in a window stayed.
	growthDivisor = 4
	// maxTrends is the number of queues observed per window. Publishes to further queues are not
	// charged.
	maxTrends = 4096
)

// Pacer throttles the sessions whose publishes make queues grow while a watermark is near. A
// publish is charged to its session's Account when it is applied, and the session's next publish
// waits until the debt has decayed. Safe for concurrent use.
type pacing struct {
	near atomic.Bool

	mu          sync.Mutex
	headroom    uint64            // bytes that may arrive within paceTime; guarded by mu
	began       time.Time         // start of the current window; guarded by mu
	window      uint64            // number of the current window; guarded by mu
	trends      map[uint64]*trend // of the current window, by queue number; guarded by mu
	growing     map[uint64]bool   // which queues grew in the previous window; guarded by mu
	charged     int               // sessions charged in this window; guarded by mu
	lastCharged int               // sessions charged in the previous window; guarded by mu
}

// trend holds a queue's size at the start and end of a window, and the bytes that arrived.
type trend struct{ first, last, arrived uint64 }

// Account is one session's debt to a Pacer. The zero value has no debt. Its fields are guarded by
// the Pacer's mu.
type share struct {
	owed       float64   // bytes
	updated    time.Time // when owed was last updated
	lastWindow uint64    // the last window in which the account was charged
}

func newPacing() *pacing { return &pacing{trends: map[uint64]*trend{}, growing: map[uint64]bool{}} }

// set records whether a watermark is near and, if so, how many bytes may arrive within paceTime.
func (p *pacing) set(near bool, headroom uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.headroom = headroom
	p.near.Store(near)
}

// landed notes what the publishes of an applied entry did to the queues, and charges those that
// make one grow.
func (p *pacing) landed(f *proposal) {
	now := time.Now()
	p.mu.Lock()
	defer p.mu.Unlock()
	if now.Sub(p.began) >= trendWindow {
		p.startWindow(now)
	}
	near := p.near.Load()
	for i := range min(len(f.waiters), len(f.applied.Results)) {
		w, r := &f.waiters[i], &f.applied.Results[i]
		if w.queue.account == nil {
			continue
		}
		if p.observe(r, w.size) && near {
			p.charge(w.queue.account, float64(w.size)*float64(max(r.Routed, 1)), now)
		}
		for j := range r.Parts { // of a transaction, whose size is that of all parts
			if p.observe(&r.Parts[j], w.size/len(r.Parts)) && near {
				p.charge(w.queue.account, float64(w.size/len(r.Parts))*float64(r.Parts[j].Routed), now)
			}
		}
	}
}

// startWindow evaluates the trends of the current window and starts a new one.
func (p *pacing) startWindow(now time.Time) {
	clear(p.growing)
	for queue, t := range p.trends {
		p.growing[queue] = t.last > t.first && t.last-t.first > t.arrived/growthDivisor
	}
	clear(p.trends)
	p.began, p.lastCharged, p.charged = now, p.charged, 0
	p.window++
}

// observe adds a publish to its queue's trend and reports whether the queue is growing.
func (p *pacing) observe(r *fsm.Result, size int) bool {
	if r.Longest.Queue == 0 || r.Duplicate {
		return false
	}
	t := p.trends[r.Longest.Queue]
	if t == nil {
		if len(p.trends) >= maxTrends {
			return false
		}
		t = &trend{first: r.Longest.Bytes - min(r.Longest.Bytes, uint64(size))}
		p.trends[r.Longest.Queue] = t
	}
	t.last = r.Longest.Bytes
	t.arrived += uint64(size)
	return p.growing[r.Longest.Queue]
}

func (p *pacing) charge(s *share, bytes float64, now time.Time) {
	p.decay(s, now)
	if s.lastWindow != p.window {
		s.lastWindow = p.window
		p.charged++
	}
	s.owed += bytes
}

// decay reduces an account's debt by the time that has passed, and returns the account's allowed
// rate in bytes per second.
func (p *pacing) decay(s *share, now time.Time) (rate float64) {
	rate = float64(max(p.headroom, 1)) / paceTime.Seconds() / float64(max(p.lastCharged, p.charged, 1))
	if !p.near.Load() {
		s.owed = 0
	}
	if elapsed := now.Sub(s.updated); elapsed > 0 {
		s.owed = max(0, s.owed-rate*elapsed.Seconds())
	}
	s.updated = now
	return rate
}

// delay returns how long the account's session must wait before it publishes.
func (p *pacing) delay(s *share) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	rate := p.decay(s, time.Now())
	return time.Duration(min(s.owed/rate, maxPause.Seconds()) * float64(time.Second))
}

// Throttles reports whether Wait would block for the account.
func (p *pacing) slows(s *share) bool { return p.near.Load() && p.delay(s) > 0 }

// Wait blocks until the account's debt has decayed, for at most maxPause. It also returns nil when
// ended is closed.
func (p *pacing) wait(ctx context.Context, s *share, ended <-chan struct{}) error {
	until := time.Now().Add(maxPause)
	for p.near.Load() {
		pause := min(p.delay(s), time.Until(until), watermarkInterval)
		if pause <= 0 {
			return nil
		}
		timer := time.NewTimer(pause)
		select {
		case <-timer.C:
		case <-ended:
			timer.Stop()
			return nil // the caller's submission will fail with the cause
		case <-ctx.Done():
			timer.Stop()
			return ctx.Err()
		}
	}
	return nil
}
