package broker

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestWatermarksHoldPublishesUpAndLetThemGoOn(t *testing.T) {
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
			t.Fatal("above the watermark nobody is held up")
		}
		passed := make(chan error, 1)
		go func() { passed <- b.flow.wait(ctx, nil) }()
		time.Sleep(10 * relieveInterval)
		synctest.Wait()
		if n := relieved.Load(); n < 9 || n > 12 {
			t.Fatalf("%d snapshots in 50 s to free memory", n)
		}
		select {
		case err := <-passed:
			t.Fatalf("a publish went on above the watermark: %v", err)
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
	if l := w.measure(new(tides), ""); l.reason == "" || l.short != "low on disk" || l.memory {
		t.Fatalf("with 100 MiB free of 200: %+v", l)
	}
}

// TestAMemoryAlarmIsNoneOfTheDisk: 220 MiB free of 200 are enough, before, while and after memory is short.
func TestAMemoryAlarmIsNoneOfTheDisk(t *testing.T) {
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
			t.Errorf("before: %s", reason)
		}
		if look(2<<30, time.Second); b.ShortOf() != lowMemory {
			t.Errorf("memory is short: %q", b.ShortOf())
		}
		if reason := look(0, scaled(time.Minute, time.Hour)); reason != "" {
			t.Errorf("memory has long been free again, the disk was never short, and publishes are held up: %s", reason)
		}
		cancel()
		synctest.Wait()
	})
}
