package throttle

import "time"

const (
	burst    = 20          // failures that a full budget allows
	interval = time.Second // time in which a budget regains one failure

	maxBudgets     = 1 << 16 // per table
	evictionSample = 16      // budgets compared to choose one to evict
)

// budgets is a table of at most maxBudgets token buckets. A value is the time at which the budget
// is full again, and a missing budget is full. Times are offsets from Throttle.start.
type budgets map[uint64]time.Duration

// wait returns the time until the budget allows a failure.
func (b budgets) wait(key uint64, now time.Duration) time.Duration {
	full, ok := b[key]
	if !ok {
		return 0
	}
	return max(0, full-now-(burst-1)*interval)
}

// charge takes one failure from the budget, but does not raise its wait above maxWait.
func (b budgets) charge(key uint64, now, maxWait time.Duration) {
	full := b.touch(key, now)
	b[key] = max(full, min(full+interval, now+(burst-1)*interval+maxWait))
}

// touch adds the budget or marks it as recently used, and returns the time at which it is full.
func (b budgets) touch(key uint64, now time.Duration) time.Duration {
	full, ok := b[key]
	if !ok && len(b) >= maxBudgets {
		b.evict()
	}
	if !ok || full < now {
		full = now
		b[key] = full
	}
	return full
}

// evict removes the fullest, or longest unused, budget of a random sample. An exhausted budget is
// therefore removed only if the rest of the sample is exhausted too.
func (b budgets) evict() {
	var victim uint64
	var earliest time.Duration
	seen := 0
	for key, full := range b {
		if seen == 0 || full < earliest {
			victim, earliest = key, full
		}
		seen++
		if seen == evictionSample {
			break
		}
	}
	delete(b, victim)
}
