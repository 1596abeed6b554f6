package flow

import (
	"context"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/warrenmq/warren/broker/internal/test/testenv"
)

func TestMemoryWatermarkBlocksAndUnblocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var used, relieved atomic.Uint64
		c := newController(Watermarks{MemoryUsed: used.Load, MaxMemory: 1 << 20,
			Relieve: func() error { relieved.Add(1); return nil }})
		ctx, cancel := context.WithCancel(t.Context())
		go c.WatchWatermarks(ctx)
		synctest.Wait()
		if err := c.Wait(ctx, nil); err != nil {
			t.Fatalf("below the watermark: %v", err)
		}
		used.Store(2 << 20)
		time.Sleep(CheckInterval)
		synctest.Wait()
		if reason, _ := c.State(); reason == "" {
			t.Fatal("publishes are not blocked above the watermark")
		}
		passed := make(chan error, 1)
		go func() { passed <- c.Wait(ctx, nil) }()
		time.Sleep(10 * reclaimInterval)
		synctest.Wait()
		if n := relieved.Load(); n < 9 || n > 12 {
			t.Fatalf("got %d snapshots in 50 s, want about 10", n)
		}
		select {
		case err := <-passed:
			t.Fatalf("Wait returned above the watermark: %v", err)
		default:
		}
		used.Store(0)
		if err := <-passed; err != nil {
			t.Fatal(err)
		}
		cancel()
		synctest.Wait()
	})
}

func TestDiskWatermark(t *testing.T) {
	w := Watermarks{DiskFree: func() (uint64, error) { return 100 << 20, nil }, MinDiskFree: 200 << 20}
	if p := w.measure(new(usageRates), 0, false); p.reason == "" || p.low.String() != "low on disk" || p.nearMemory {
		t.Fatalf("100 MiB free with a watermark of 200 MiB: got %+v, want a disk alarm", p)
	}
}

// The disk's hysteresis does not apply during a memory alarm: 220 MiB free with a watermark of 200
// MiB is enough throughout.
func TestMemoryAlarmDoesNotRaiseDiskAlarm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var used atomic.Uint64
		c := newController(Watermarks{MemoryUsed: used.Load, MaxMemory: 1 << 30,
			DiskFree: func() (uint64, error) { return 220 << 20, nil }, MinDiskFree: 200 << 20})
		ctx, cancel := context.WithCancel(t.Context())
		go c.WatchWatermarks(ctx)
		reasonAfter := func(memory uint64, d time.Duration) string {
			used.Store(memory)
			time.Sleep(d)
			synctest.Wait()
			reason, _ := c.State()
			return reason
		}
		if reason := reasonAfter(0, time.Second); reason != "" {
			t.Errorf("blocked before the memory alarm: %s", reason)
		}
		reasonAfter(2<<30, time.Second)
		if c.Low() != Memory {
			t.Errorf("got %q, want a memory alarm only", c.Low())
		}
		if reason := reasonAfter(0, testenv.Scaled(time.Minute, time.Hour)); reason != "" {
			t.Errorf("still blocked after the memory alarm cleared: %s", reason)
		}
		cancel()
		synctest.Wait()
	})
}

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// newController returns the Controller of a follower.
func newController(w Watermarks) *Controller {
	return New(slog.New(slog.DiscardHandler), w, func() bool { return false })
}
