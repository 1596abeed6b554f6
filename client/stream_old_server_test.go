package client

import (
	"errors"
	"testing"
	"testing/synctest"
)

// The fake broker ignores consumer arguments, as servers without streams do.
func TestStreamOptionsConsumeNothingFromAnOldServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, f, _, ch := setup(t, 0)
		f.fill("q", 3)
		_, err := ch.Consume(ctx, "q", ConsumeOptions{AutoAck: true, Stream: StreamOptions{Start: FromFirst()}})
		if !errors.Is(err, ErrPreconditionFailed) {
			t.Errorf("got %v, want a refusal", err)
		}
		synctest.Wait()
		f.mu.Lock()
		defer f.mu.Unlock()
		if left := len(f.queues["q"]); left != 3 {
			t.Errorf("the queue has %d messages, want 3", left)
		}
	})
}
