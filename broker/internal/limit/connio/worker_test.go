package connio

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestWorkerMissesNoWakeAndStartsOnlyAfterAPause(t *testing.T) {
	for name, c := range map[string]struct {
		pause                time.Duration
		minStarts, maxStarts int64
	}{
		"busy":          {Linger - time.Millisecond, 1, 1},
		"while exiting": {Linger, 1, 100},
		"idle":          {3 * Linger, 100, 100},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var w Worker
				var work sync.WaitGroup
				var requested, seen, starts atomic.Int64
				for i := range int64(100) {
					requested.Store(i + 1)
					if w.Wake() {
						starts.Add(1)
						work.Go(func() {
							for woken := true; woken; woken = w.Wait(nil) {
								seen.Store(requested.Load())
							}
						})
					}
					synctest.Wait()
					if got := seen.Load(); got != i+1 {
						t.Fatalf("the worker has seen request %d, want %d", got, i+1)
					}
					time.Sleep(c.pause)
				}
				work.Wait()
				if got := starts.Load(); got < c.minStarts || got > c.maxStarts {
					t.Errorf("started %d goroutines, want %d to %d", got, c.minStarts, c.maxStarts)
				}
			})
		})
	}
}
