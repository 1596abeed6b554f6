package management

import (
	"context"
	"net/http"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/fsm"
)

// userCheckInterval is how often a request in progress checks that its user still exists.
const userCheckInterval = time.Second

// endWithUser interrupts the request if its user is deleted before stop is called.
func (c *call) endWithUser() (stop func()) {
	ctx, cancel := context.WithCancel(c.r.Context())
	c.r = c.r.WithContext(ctx)
	var watcher sync.WaitGroup
	watcher.Go(func() {
		for {
			select {
			case <-ctx.Done():
				return
			case <-time.After(userCheckInterval):
			}
			if _, err := c.Broker.Principal(c.identity); err != nil && broker.AsError(err).Code == fsm.AccessRefused {
				interrupt(c.w)
				cancel()
			}
		}
	})
	return func() {
		cancel()
		watcher.Wait()
	}
}

// interrupt makes a request's reads and writes fail. It bypasses the wrappers of w, which only the
// handler's goroutine may use.
func interrupt(w http.ResponseWriter) {
	if wrapper, ok := w.(interface{ Unwrap() http.ResponseWriter }); ok {
		interrupt(wrapper.Unwrap())
		return
	}
	// These calls fail only if the client has disconnected.
	connection := http.NewResponseController(w)
	_ = connection.SetWriteDeadline(time.Now())
	_ = connection.SetReadDeadline(time.Now())
}
