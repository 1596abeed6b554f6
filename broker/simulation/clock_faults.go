package simulation

import (
	"context"
	"time"
)

// clockFaultGap is the least time between the faults of two nodes' clocks. It exceeds the time that a
// leader takes to read all clocks, so that no reading sees two wrong ones.
const clockFaultGap = 10 * time.Second

// wrongClock names the only node whose wall clock may be wrong (rule 25).
type wrongClock struct {
	node      int
	corrected time.Time
}

// skewClock corrects the wrong wall clock, or offsets one by between one second and nine hours in
// either direction. That is the clock of node i if a majority then stays right.
func (n *Nemesis) skewClock(_ context.Context, i int) {
	w, machines := &n.wrongClock, n.cluster.machines
	switch isWrong := machines[w.node].clock.Load() != 0; {
	case isWrong && n.rand.IntN(2) == 0:
		machines[w.node].clock.Store(0)
		w.corrected = time.Now()
		return
	case !isWrong && time.Since(w.corrected) > clockFaultGap:
		w.node = i
	}
	offset := time.Second << n.rand.IntN(16)
	if n.rand.IntN(2) == 0 {
		offset = -offset
	}
	n.cluster.clockWasWrong.Store(true)
	machines[w.node].clock.Store(int64(offset))
}

// earliest returns the least real time in which the cluster clock may advance by d. The clock counts
// whole milliseconds, and may run 10% fast at an older feature level.
func (c *Cluster) earliest(d time.Duration) time.Duration {
	if c.levelHeld.Load() {
		d = d * 9 / 10
	}
	return d - time.Millisecond
}
