package chaos

import (
	"context"
	"sync"
	"time"
)

// phases holds one context for each phase of a run, and the clients that run in those phases.
type phases struct {
	publishing context.Context // done when publishers must stop
	consuming  context.Context // done when consumers must stop
	disrupting context.Context // done when consumers must stop disconnecting and acknowledge everything
	waiting    context.Context // done when clients must stop waiting for replies

	stopPublishing, stopConsuming, stopDisrupting, stopWaiting context.CancelFunc

	publishers sync.WaitGroup
	consumers  sync.WaitGroup
}

func (p *phases) begin(ctx context.Context) {
	p.publishing, p.stopPublishing = context.WithCancel(ctx)
	p.consuming, p.stopConsuming = context.WithCancel(ctx)
	p.disrupting, p.stopDisrupting = context.WithCancel(ctx)
	p.waiting, p.stopWaiting = context.WithCancel(ctx)
}

// end ends all remaining phases and waits for the clients to return.
func (p *phases) end() {
	p.stopPublishing()
	p.stopDisrupting()
	p.stopConsuming()
	p.stopWaiting()
	p.publishers.Wait()
	p.consumers.Wait()
}

// waitWithTimeout waits for group and returns false if the timeout expires first.
func waitWithTimeout(group *sync.WaitGroup, timeout time.Duration) bool {
	ended := make(chan struct{})
	go func() { group.Wait(); close(ended) }()
	select {
	case <-ended:
		return true
	case <-time.After(timeout):
		return false
	}
}
