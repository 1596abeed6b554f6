package client

import (
	"errors"
	"time"

	"github.com/warrenmq/warren/protocol/native"
)

// Limits on the attempts to restore a binding whose exchange or queue is missing.
const (
	rebindPeriod   = 5 * time.Minute
	maxRebindDelay = 2 * time.Second
)

// retryBindings repeats the bindings whose exchange or queue was missing, while the application uses
// the connection. After a restart, the client that declares that object may reconnect later than
// this one. It returns once none is left, the link has failed or rebindPeriod has passed.
func (r *restoration) retryBindings() {
	c, deadline := r.conn, time.Now().Add(rebindPeriod)
	for delay := fastRetry; ; delay = min(2*delay, maxRebindDelay) {
		var missing []string
		for key, k := range r.bindings {
			select {
			case <-k.done:
			case <-r.link.dead:
				return
			}
			if errors.Is(k.err, ErrNotFound) {
				missing = append(missing, key)
			}
		}
		if len(missing) == 0 {
			return
		}
		if time.Now().After(deadline) {
			c.o.alertLog().Error("stopped restoring bindings whose exchange or queue is missing", "bindings", len(missing),
				"error", r.bindings[missing[0]].err)
			return
		}
		select {
		case <-time.After(delay):
		case <-r.link.dead:
			return
		}
		clear(r.bindings)
		c.mu.Lock()
		recorded := c.topologyToRestore()
		for _, key := range missing {
			if b, wanted := recorded.bindings[key]; wanted {
				f := &native.Bind{Head: controlHead(0), Binding: b}
				r.bindings[key] = r.send(f, &f.Head)
			}
		}
		c.mu.Unlock()
	}
}
