package flow

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// mustWait takes n tokens and fails the test on an error.
func (r *RateLimiter) mustWait(t *testing.T, n int) {
	t.Helper()
	if err := r.Wait(t.Context(), n, nil); err != nil {
		t.Error(err)
	}
}

// Concurrent publishers and large batches both get exactly the configured rate after the initial
// burst.
func TestPublishRateIsExact(t *testing.T) {
	for _, c := range []struct{ rate, publishers, each, batch int }{{100, 1, 1000, 1}, {100, 7, 100, 1}, {3, 2, 10, 1}, {10_000, 3, 9000, 1}, {100, 2, 3, 500}, {1, 1, 2, 7}} {
		synctest.Test(t, func(t *testing.T) {
			r := newRateLimiter(int64(c.rate))
			time.Sleep(time.Hour) // idle time does not enlarge the burst
			began := time.Now()
			var all sync.WaitGroup
			for range c.publishers {
				all.Go(func() {
					for range c.each {
						r.mustWait(t, c.batch)
					}
				})
			}
			all.Wait()
			messages, burst := c.publishers*c.each*c.batch, max(1, c.rate/10)
			want := time.Duration(float64(messages-burst) / float64(c.rate) * float64(time.Second))
			if took := time.Since(began); took < want || took > want+want/100+time.Millisecond {
				t.Errorf("%+v took %v, want %v", c, took, want)
			}
		})
	}
}

// A higher rate applies to waiters immediately, removing the limit releases them, and a waiter that
// gives up does not block the others.
func TestRateChangesApplyToWaiters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRateLimiter(1)
		r.mustWait(t, 1)
		began := time.Now()
		ctx, giveUp := context.WithCancel(t.Context())
		var all sync.WaitGroup
		all.Go(func() {
			if err := r.Wait(ctx, 1000, nil); err != context.Canceled {
				t.Error(err)
			}
		})
		synctest.Wait()
		ended := make(chan struct{})
		all.Go(func() { _ = r.Wait(t.Context(), 1000, ended) })
		synctest.Wait()
		all.Go(func() { r.mustWait(t, 10) })
		synctest.Wait()
		if r.TryTake(1) {
			t.Error("TryTake overtook the waiters")
		}
		giveUp()
		close(ended)
		synctest.Wait()
		r.set(10)
		all.Wait()
		if took := time.Since(began); took < 900*time.Millisecond || took > 1100*time.Millisecond {
			t.Errorf("ten messages at ten per second took %v", took)
		}
		for range 3 {
			all.Go(func() { r.mustWait(t, 1_000_000) })
		}
		synctest.Wait()
		r.set(0)
		all.Wait()
		if took := time.Since(began); took > 1100*time.Millisecond || !r.TryTake(1_000_000) {
			t.Errorf("waiters took %v after the limit was removed", took)
		}
	})
}
