package broker

import (
	"context"
	"sync"
	"sync/atomic"
)

// flow holds publishes up while the node is above a watermark.
type flow struct {
	blocked atomic.Bool // reason is not empty
	pacing  *pacing

	mu      sync.Mutex
	reason  string        // guarded by mu
	short   string        // of what, in RabbitMQ's words; guarded by mu
	changed chan struct{} // closed and replaced when reason changes; guarded by mu
}

func newFlow() *flow { return &flow{pacing: newPacing(), changed: make(chan struct{})} }

func (f *flow) set(reason, short string) (changed bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.reason == reason && f.short == short {
		return false
	}
	f.reason, f.short = reason, short
	f.blocked.Store(reason != "")
	close(f.changed)
	f.changed = make(chan struct{})
	return true
}

func (f *flow) state() (reason string, changed <-chan struct{}) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.reason, f.changed
}

// Wait blocks while publishes are blocked. It also returns nil when ended is closed.
func (f *flow) wait(ctx context.Context, ended <-chan struct{}) error {
	for f.blocked.Load() {
		reason, changed := f.state()
		if reason == "" {
			return nil
		}
		select {
		case <-changed:
		case <-ended:
			return nil // the caller's submission will fail with the cause
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// Flow returns the reason why publishes are blocked, or "" if they are not, and a channel that is
// closed when the reason changes.
func (b *Broker) Flow() (reason string, changed <-chan struct{}) { return b.flow.state() }

// ShortOf returns the reason for blocking publishes as it is sent to AMQP clients: "low on memory",
// "low on disk" or "low on memory & disk". It returns "" if publishes are not blocked.
func (b *Broker) ShortOf() string {
	b.flow.mu.Lock()
	defer b.flow.mu.Unlock()
	return b.flow.short
}

// Blocked reports whether an alarm is blocking publishes, so that Session.Publish would wait. It is
// a single atomic load.
func (b *Broker) Blocked() bool { return b.flow.blocked.Load() }
