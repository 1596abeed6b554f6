package flow

import (
	"testing"
	"testing/synctest"
	"time"
)

// A publisher that is faster than the disk is throttled to the disk's speed without reaching the
// watermark. Its rate drops when the disk slows down.
func TestPacingFollowsDiskSpeed(t *testing.T) {
	const bound, step = 57 << 20, 14 << 20
	synctest.Test(t, func(t *testing.T) {
		var taken, unwritten uint64
		w := Watermarks{Unwritten: func() uint64 { return unwritten }, MaxUnwritten: bound,
			Taken: func() uint64 { return taken }}
		var usage usageRates
		demand := 200e6 // bytes per second
		snapshot := time.Now()
		run := func(disk float64, d time.Duration) (rate float64) {
			began, before := time.Now(), taken
			for time.Since(began) < d {
				p := w.measure(&usage, 0, false)
				if p.reason != "" {
					t.Fatalf("blocked after %v: %s", time.Since(began), p.reason)
				}
				allowed := demand
				if p.near {
					allowed = min(demand, float64(p.headroom)/paceTime.Seconds())
				}
				in := uint64(allowed * CheckInterval.Seconds())
				taken, unwritten = taken+in, unwritten+in
				if time.Since(snapshot).Seconds() >= step/disk { // the snapshot has finished
					snapshot = time.Now()
					unwritten -= min(unwritten, step)
				}
				time.Sleep(CheckInterval)
			}
			return float64(taken-before) / d.Seconds()
		}
		run(50e6, 5*time.Second)
		fast := run(50e6, time.Minute)
		run(10e6, 20*time.Second)
		slow := run(10e6, time.Minute)
		if fast < 0.9*50e6 || slow < 0.9*10e6 {
			t.Errorf("got %.0f bytes/s with a disk of 50e6, and %.0f with one of 10e6", fast, slow)
		}
		demand = 0
		run(50e6, 10*time.Second)
		if p := w.measure(&usage, 0, false); p.near {
			t.Errorf("the watermark is still near after everything was written: %+v", p)
		}
	})
}

// Near the memory watermark, traffic that leaves memory again keeps its rate. Traffic that
// accumulates is limited to the headroom.
func TestDrainingTrafficIsNotThrottled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, stays := range []float64{0.01, 1} {
			taken, used := uint64(0), float64(280<<20)
			w := Watermarks{MemoryUsed: func() uint64 { return uint64(used) }, MaxMemory: 345 << 20,
				Taken: func() uint64 { return taken }}
			var usage usageRates
			var rates []float64
			for range 100 {
				p := w.measure(&usage, 0, false)
				if !p.near || p.reason != "" {
					t.Fatalf("unexpected pressure: %+v", p)
				}
				rate := min(60e6, float64(p.headroom)/paceTime.Seconds())
				rates = append(rates, rate)
				in := rate * CheckInterval.Seconds()
				taken += uint64(in)
				used += stays * in
				time.Sleep(CheckInterval)
			}
			if last := rates[len(rates)-1]; (last > 50e6) != (stays < 1) {
				t.Errorf("with a fraction of %v accumulating, the allowed rate is %.0f bytes/s", stays, last)
			}
		}
	})
}
