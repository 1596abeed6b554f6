package holder

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// alarmCarryOver is how long an alarm outlasts its leader. A new leader serves before it has heard
// of the other nodes' alarms, and all waiting publishes would get through meanwhile.
const alarmCarryOver = time.Second

// alarm is the leader's latest report of whether publishes are blocked.
type alarm struct {
	blocked atomic.Bool

	mu            sync.Mutex
	reason, short string
	changed       chan struct{} // closed and replaced when the alarm changes, or stops being carried over
	carried       *time.Timer   // clears an alarm that the new leader has not confirmed; may be nil
}

// set records an alarm event. first is true for the first one of a link.
func (a *alarm) set(reason, short string, first bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !first || reason != "" || a.reason == "" {
		a.setLocked(reason, short)
		return
	}
	if a.carried != nil {
		a.carried.Stop()
	}
	var timer *time.Timer
	timer = time.AfterFunc(alarmCarryOver, func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		if a.carried == timer {
			a.setLocked("", "")
		}
	})
	a.carried = timer
}

func (a *alarm) setLocked(reason, short string) {
	if a.carried != nil {
		a.carried.Stop()
	} else if reason == a.reason && short == a.short {
		return
	}
	a.reason, a.short, a.carried = reason, short, nil
	a.blocked.Store(reason != "")
	close(a.changed)
	a.changed = make(chan struct{})
}

// Watch has changed called after each change of the alarm, and when s ends. changed must not block
// or call the holder. Watch is not a method, because those of Session are public.
func Watch(s *Session, changed func()) { s.watcher.Store(&changed) }

func (s *Session) notifyWatcher() {
	if changed := s.watcher.Load(); changed != nil {
		(*changed)()
	}
}

// reportAlarms tells the watchers of all sessions about changes of the alarm, until ctx ends.
func (h *Holder) reportAlarms(ctx context.Context) {
	for {
		_, changed := h.Flow()
		for _, s := range h.list() {
			s.notifyWatcher()
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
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
