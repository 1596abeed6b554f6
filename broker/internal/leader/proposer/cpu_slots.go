package proposer

import (
	"context"
	"runtime"
	"time"
)

// cpuSlice is how long a job runs without a slot, and then with each one.
const cpuSlice = 5 * time.Millisecond

const patternStep = 15 * time.Nanosecond

// cpuSlots is a semaphore that keeps the long jobs of all vhosts together from occupying every CPU.
type cpuSlots chan struct{}

func newCPUSlots() cpuSlots { return make(cpuSlots, max(runtime.GOMAXPROCS(0)/2, 1)) }

// cpuJob is one goroutine's use of cpuSlots.
type cpuJob struct {
	slots   cpuSlots
	context context.Context
	since   time.Time // start of the current slice
	holding bool
}

// begin starts a job, which must end with release. A short job never waits.
func (s cpuSlots) begin(ctx context.Context) *cpuJob {
	return &cpuJob{slots: s, context: ctx, since: time.Now()}
}

// pace calls renew if the slice is used up, or if a pattern of so many steps needs a slot. It fails
// once the context has ended.
func (j *cpuJob) pace(steps int) error {
	if !j.holding && time.Duration(steps)*patternStep > cpuSlice || time.Since(j.since) >= cpuSlice {
		return j.renew()
	}
	return j.context.Err()
}

// renew waits for a slot behind the other jobs.
func (j *cpuJob) renew() error {
	j.release()
	select {
	case j.slots <- struct{}{}:
		j.since, j.holding = time.Now(), true
	case <-j.context.Done():
	}
	return j.context.Err()
}

func (j *cpuJob) release() {
	if j.holding {
		<-j.slots
		j.holding = false
	}
}
