package client

import (
	"context"
	"testing"
	"testing/synctest"
)

// stalledContext blocks in Done until resume is closed. It pauses a caller between sending its
// request and reading the response.
type stalledContext struct {
	context.Context
	resume chan struct{}
}

func (h stalledContext) Done() <-chan struct{} {
	<-h.resume
	return h.Context.Done()
}

// The network connection may be lost after the broker confirms a cancellation but before Cancel
// returns. Restoring the consumer then would cause an endless loop of deliveries and requeues.
func TestCancelledConsumerIsNotRestored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, f, _, ch := setup(t, 0)
		s, err := ch.Consume(ctx, "q", ConsumeOptions{Tag: "t"})
		if err != nil {
			t.Fatal(err)
		}
		cancelling := stalledContext{ctx, make(chan struct{})}
		cancelled := make(chan error, 1)
		go func() { cancelled <- s.Cancel(cancelling) }()
		synctest.Wait()
		f.mu.Lock()
		delete(f.prefetch, "t")
		f.mu.Unlock()
		f.dropAll()
		synctest.Wait()
		close(cancelling.resume)
		if err := <-cancelled; err != nil {
			t.Fatal(err)
		}
		f.mu.Lock()
		defer f.mu.Unlock()
		if _, again := f.prefetch["t"]; again {
			t.Error("the cancelled consumer was restored")
		}
	})
}
