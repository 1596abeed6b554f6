package waits

import (
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// decayTime is the time constant of the moving average of an account's waits.
	decayTime = 2 * time.Second
	// minShare is the share of the recent time from which waits are reported although none is in
	// progress. A long wait is thus reported for another 6 s, which exceeds the console's interval.
	minShare = 0.05
)

// Account measures the waits of one connection. Each moment counts once and for one reason, however
// many publishes wait. The zero value is ready for concurrent use. Begin and End accept nil.
type Account struct {
	Totals *Totals // may be nil; set it before the first call

	untaken atomic.Bool // Take has something to return

	mu       sync.Mutex
	*history // nil until the first wait
}

type history struct {
	at      time.Time              // up to which share and waited are counted
	waiting [reasons]int32         // calls of Begin without End
	share   [reasons]float32       // of the recent time
	waited  [reasons]time.Duration // since the last Take or Merge
}

// Begin starts a wait, which the caller must End.
func (a *Account) Begin(r Reason) { a.change(r, 1) }

// End ends a wait.
func (a *Account) End(r Reason) { a.change(r, -1) }

func (a *Account) change(r Reason, by int32) {
	if a == nil || r == None {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	before := a.advance()
	a.waiting[r] += by
	a.untaken.Store(true)
	a.Totals.move(before, a.current())
}

func (a *Account) current() Reason {
	return Reason(max(slices.IndexFunc(a.waiting[:], func(n int32) bool { return n > 0 }), 0))
}

// advance counts the time since its last call, and returns the current reason. The caller holds mu.
func (a *Account) advance() Reason {
	if a.history == nil {
		a.history = new(history)
	}
	now, current := time.Now(), a.current()
	elapsed := now.Sub(a.at)
	kept := float32(math.Exp(-elapsed.Seconds() / decayTime.Seconds()))
	for r := range a.share {
		a.share[r] *= kept
	}
	if current != None {
		a.share[current] += 1 - kept
		a.waited[current] += elapsed
	}
	a.at = now
	return current
}

// IsWaiting reports whether a wait for the reason is in progress.
func (a *Account) IsWaiting(r Reason) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.history != nil && a.waiting[r] > 0
}

// Throttling returns the main reason for the connection's current and recent waits, or None. It
// leaves out alarms, and returns InFlight only if no other reason applies.
func (a *Account) Throttling() Reason {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.history == nil {
		return None
	}
	a.advance()
	main := None
	for r := NearAlarm; r < reasons; r++ {
		applies := a.waiting[r] > 0 || a.share[r] >= minShare
		if applies && (main == None || r != InFlight && a.share[r] > a.share[main]) {
			main = r
		}
	}
	return main
}

// HasUntaken reports whether Take would return anything. It is a single atomic load.
func (a *Account) HasUntaken() bool { return a.untaken.Load() }

// Take returns the time waited since its last call, indexed by Reason, or nil if there was no wait.
// The node that holds a connection sends it to the leader.
func (a *Account) Take() []time.Duration {
	if !a.HasUntaken() {
		return nil
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.untaken.Store(a.advance() != None)
	taken := slices.Clone(a.waited[:])
	clear(a.waited[:])
	return taken
}

// Merge adds the result of another node's Take. It ignores the reasons of later releases, and the
// time in flight that this account's own waits explain.
func (a *Account) Merge(taken []time.Duration) {
	if len(taken) == 0 {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.advance()
	var own time.Duration
	for r := Alarm; r < reasons && int(r) < len(taken); r++ {
		d := taken[r]
		own += a.waited[r]
		if r == InFlight {
			d -= own
		}
		if d > 0 {
			a.share[r] = min(a.share[r]+float32(d.Seconds()/decayTime.Seconds()), 1)
			a.Totals.add(r, d)
		}
	}
	clear(a.waited[:])
}
