package waits

import (
	"sync"
	"time"
)

// Totals adds up the waits of a node's accounts. The zero value is ready for concurrent use.
type Totals struct {
	mu      sync.Mutex
	at      time.Time        // up to which seconds is counted
	waiting [reasons]int     // accounts
	seconds [reasons]float64 // a Duration could overflow with many connections
}

func (t *Totals) advance() {
	now := time.Now()
	for r := Alarm; r < reasons; r++ {
		t.seconds[r] += float64(t.waiting[r]) * now.Sub(t.at).Seconds()
	}
	t.at = now
}

// move records that an account's reason has changed. t may be nil.
func (t *Totals) move(from, to Reason) {
	if t == nil || from == to {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.advance()
	t.waiting[from]--
	t.waiting[to]++
}

// add counts a wait that has ended. t may be nil.
func (t *Totals) add(r Reason, d time.Duration) {
	if t != nil {
		t.mu.Lock()
		defer t.mu.Unlock()
		t.seconds[r] += d.Seconds()
	}
}

// Seconds returns the time waited so far, including the waits in progress, by the name of every
// reason.
func (t *Totals) Seconds() map[string]float64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.advance()
	all := map[string]float64{}
	for r := Alarm; r < reasons; r++ {
		all[r.String()] = t.seconds[r]
	}
	return all
}
