package holder

import (
	"sync"
	"sync/atomic"
)

// alarm is the leader's last word on whether publishes are blocked.
type alarm struct {
	blocked atomic.Bool

	mu            sync.Mutex
	reason, short string
	changed       chan struct{} // closed and replaced when the alarm changes
}

func (a *alarm) set(reason, short string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if reason != a.reason || short != a.short {
		a.reason, a.short = reason, short
		a.blocked.Store(reason != "")
		close(a.changed)
		a.changed = make(chan struct{})
	}
}

// Flow is broker.Broker.Flow on the leader.
func (h *Holder) Flow() (reason string, changed <-chan struct{}) {
	h.alarm.mu.Lock()
	defer h.alarm.mu.Unlock()
	return h.alarm.reason, h.alarm.changed
}

// ShortOf is broker.Broker.ShortOf on the leader.
func (h *Holder) ShortOf() string {
	h.alarm.mu.Lock()
	defer h.alarm.mu.Unlock()
	return h.alarm.short
}

// Blocked is broker.Broker.Blocked on the leader.
func (h *Holder) Blocked() bool { return h.alarm.blocked.Load() }
