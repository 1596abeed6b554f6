package flow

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
	// growthDivisor defines when a queue counts as growing: more than 1/growthDivisor of the bytes
	// that arrived during a trendWindow are still in it.
	growthDivisor = 4
	// maxTrends is the maximum number of queues observed for growth during one trendWindow.
	// Publishes to further queues are not throttled.
	maxTrends = 4096
)

// Pacer throttles the sessions whose publishes make queues grow while a watermark is near. When
// such a publish is applied, its size is added to the session's Account as a debt. The debt decays
// at the allowed rate, and the session's next publish waits until it is gone. Safe for concurrent
// use.
type Pacer struct {
	near atomic.Bool

	mu          sync.Mutex
	headroom    uint64            // bytes that may arrive within paceTime; guarded by mu
	began       time.Time         // start of the current observation window; guarded by mu
	window      uint64            // number of the current observation window; guarded by mu
	trends      map[uint64]*trend // queue growth in the current window, by queue number; guarded by mu
	growing     map[uint64]bool   // which queues grew in the previous window; guarded by mu
	charged     map[uint64]int    // by vhost, the sessions that incurred debt in this window; guarded by mu
	lastCharged map[uint64]int    // the same for the previous window; guarded by mu
}

// trend holds a queue's size at the start and end of a window, and the bytes that arrived.
type trend struct{ first, last, arrived uint64 }

// Account holds the bytes that one session has published to growing queues and must still wait for.
// The zero value owes nothing. Its fields are guarded by the Pacer's mu.
type Account struct {
	Vhost      uint64    // constant once the account is in use
	owed       float64   // debt in bytes
	updated    time.Time // when owed was last updated
	lastWindow uint64    // the last window in which the account was charged
}

// NewPacer returns a Pacer that does not throttle.
func NewPacer() *Pacer {
	return &Pacer{trends: map[uint64]*trend{}, growing: map[uint64]bool{}, charged: map[uint64]int{}}
}

// set records whether a watermark is near and, if so, how many bytes may arrive within paceTime.
func (p *Pacer) set(near bool, headroom uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.headroom = headroom
	p.near.Store(near)
}

// Charges adds the publishes of one applied log entry to their sessions' accounts. It holds the
// Pacer's lock until End is called.
type Charges struct {
	pacer *Pacer
	now   time.Time
	near  bool
}

// Begin starts to record an applied entry. The caller must call End.
func (p *Pacer) Begin() Charges {
	now := time.Now()
	p.mu.Lock()
	if now.Sub(p.began) >= trendWindow {
		p.startWindow(now)
	}
	return Charges{pacer: p, now: now, near: p.near.Load()}
}

// Add records the result of a command of the given size, and charges the account if the command
// published to a growing queue.
func (c *Charges) Add(a *Account, size int, r *fsm.Result) {
	p := c.pacer
	if p.observe(r, size) && c.near {
		p.charge(a, float64(size)*float64(max(r.Routed, 1)), c.now)
	}
	for i := range r.Parts { // a transaction's size is divided evenly among its parts
		if p.observe(&r.Parts[i], size/len(r.Parts)) && c.near {
			p.charge(a, float64(size/len(r.Parts))*float64(r.Parts[i].Routed), c.now)
		}
	}
}

// End finishes recording the log entry and releases the Pacer's lock.
func (c *Charges) End() { c.pacer.mu.Unlock() }

// startWindow determines which queues grew in the current observation window, and starts a new one.
func (p *Pacer) startWindow(now time.Time) {
	clear(p.growing)
	for queue, t := range p.trends {
		p.growing[queue] = t.last > t.first && t.last-t.first > t.arrived/growthDivisor
	}
	clear(p.trends)
	p.began, p.lastCharged, p.charged = now, p.charged, map[uint64]int{}
	p.window++
}

// observe adds a publish to its queue's trend and reports whether the queue is growing.
func (p *Pacer) observe(r *fsm.Result, size int) bool {
	if r.Longest.Queue == 0 || r.Duplicate {
		return false
	}
	t, bytes := p.trends[r.Longest.Queue], max(r.Longest.Bytes, r.Longest.Stored)
	if t == nil {
		if len(p.trends) >= maxTrends {
			return false
		}
		t = &trend{first: bytes - min(bytes, uint64(size))}
		p.trends[r.Longest.Queue] = t
	}
	t.last = bytes
	t.arrived += uint64(size)
	return p.growing[r.Longest.Queue]
}

func (p *Pacer) charge(a *Account, bytes float64, now time.Time) {
	p.decay(a, now)
	if a.lastWindow != p.window {
		a.lastWindow = p.window
		p.charged[a.Vhost]++
	}
	a.owed += bytes
}

// decay reduces an account's debt by the time that has passed, and returns the account's allowed
// rate in bytes per second. The total is divided among vhosts, and then among their sessions.
func (p *Pacer) decay(a *Account, now time.Time) (rate float64) {
	shares := max(len(p.lastCharged), len(p.charged), 1) * max(p.lastCharged[a.Vhost], p.charged[a.Vhost], 1)
	rate = float64(max(p.headroom, 1)) / paceTime.Seconds() / float64(shares)
	if !p.near.Load() {
		a.owed = 0
	}
	if elapsed := now.Sub(a.updated); elapsed > 0 {
		a.owed = max(0, a.owed-rate*elapsed.Seconds())
	}
	a.updated = now
	return rate
}

// delay returns how long the account's session must wait before it publishes.
func (p *Pacer) delay(a *Account) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	rate := p.decay(a, time.Now())
	return time.Duration(min(a.owed/rate, maxPause.Seconds()) * float64(time.Second))
}

// Throttles reports whether Wait would block for the account.
func (p *Pacer) Throttles(a *Account) bool { return p.near.Load() && p.delay(a) > 0 }

// Wait blocks until the account's debt has decayed, for at most maxPause. It also returns nil when
// ended is closed.
func (p *Pacer) Wait(ctx context.Context, a *Account, ended <-chan struct{}) error {
	if !p.near.Load() {
		return nil
	}
	until := time.Now().Add(maxPause)
	for p.near.Load() {
		pause := min(p.delay(a), time.Until(until), CheckInterval)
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
