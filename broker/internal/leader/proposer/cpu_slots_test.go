package proposer

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestLongJobsTakeTurnsAndShortOnesDoNotWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slots := make(cpuSlots, 1)
		run := func(slices, least, most time.Duration) {
			start, job := time.Now(), slots.begin(t.Context())
			defer job.release()
			for range slices {
				_ = job.pace(1)
				time.Sleep(cpuSlice)
			}
			if took := time.Since(start) / cpuSlice; took < least || took > most {
				t.Errorf("a job of %d slices took %d", slices, took)
			}
		}
		var jobs sync.WaitGroup
		for range 4 {
			jobs.Go(func() { run(11, 38, 41) })
		}
		time.Sleep(3 * cpuSlice)
		run(1, 1, 1)
		jobs.Wait()
		if job := slots.begin(t.Context()); job.pace(1e7) != nil || len(slots) != 1 {
			t.Error("a slow pattern runs without a slot")
		}
	})
}
