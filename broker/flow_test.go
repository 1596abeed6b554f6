package broker

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestMemoryWatermarkBlocksAndUnblocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var used, relieved atomic.Uint64
		b := New(Config{Watermarks: Watermarks{MemoryUsed: used.Load, MaxMemory: 1 << 20, Relieve: func() error { relieved.Add(1); return nil }}})
		ctx, cancel := context.WithCancel(t.Context())
		go b.watchWatermarks(ctx)
		synctest.Wait()
		if err := b.flow.wait(ctx, nil); err != nil {
			t.Fatalf("below the watermark: %v", err)
		}
		used.Store(2 << 20)
		time.Sleep(watermarkInterval)
		synctest.Wait()
		if reason, _ := b.Flow(); reason == "" {
			t.Fatal("publishes are not blocked above the watermark")
		}
		passed := make(chan error, 1)
		go func() { passed <- b.flow.wait(ctx, nil) }()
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
	if l := w.measure(new(usageRates), ""); l.reason == "" || l.low != "low on disk" || l.nearMemory {
		t.Fatalf("100 MiB free with a watermark of 200 MiB: got %+v, want a disk alarm", l)
	}
}

// The disk's hysteresis does not apply during a memory alarm: 220 MiB free with a watermark of 200
// MiB is enough throughout.
func TestMemoryAlarmDoesNotRaiseDiskAlarm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var used atomic.Uint64
		b := New(Config{Watermarks: Watermarks{MemoryUsed: used.Load, MaxMemory: 1 << 30,
			DiskFree: func() (uint64, error) { return 220 << 20, nil }, MinDiskFree: 200 << 20}})
		ctx, cancel := context.WithCancel(t.Context())
		go b.watchWatermarks(ctx)
		look := func(memory uint64, d time.Duration) string {
			used.Store(memory)
			time.Sleep(d)
			synctest.Wait()
			reason, _ := b.Flow()
			return reason
		}
		if reason := look(0, time.Second); reason != "" {
			t.Errorf("blocked before the memory alarm: %s", reason)
		}
		if look(2<<30, time.Second); b.ShortOf() != lowMemory {
			t.Errorf("got %q, want a memory alarm only", b.ShortOf())
		}
		if reason := look(0, scaled(time.Minute, time.Hour)); reason != "" {
			t.Errorf("still blocked after the memory alarm cleared: %s", reason)
		}
		cancel()
		synctest.Wait()
	})
}
