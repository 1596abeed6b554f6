package chaos

import (
	"context"
	"time"

	"github.com/warrenmq/warren/cmd/internal/host/poll"
)

// maxStall is the longest allowed gap between confirms while one node is down or partitioned. It is
// far above the normal failover time, so that a busy machine does not cause a violation.
const maxStall = 15 * time.Second

// longFaultDuration is how long one in ten of the faults that leave a majority connected lasts.
// Only a fault that outlasts maxStall can expose a cluster that stalls for as long as the fault is
// active.
const longFaultDuration = maxStall + 5*time.Second

// healthCheckTimeout is how long canMeasureStall waits for the cluster to report that it is
// healthy.
const healthCheckTimeout = 200 * time.Millisecond

// runMinorityFault injects a fault that leaves a majority of the nodes connected: it calls begin,
// waits, and calls end. If possible, it measures the longest gap between confirms meanwhile.
func (inj *injector) runMinorityFault(ctx context.Context, limit time.Duration, begin, end func() error) error {
	measurable := inj.canMeasureStall(ctx)
	inj.startBurst(ctx)
	if err := begin(); err != nil {
		return err
	}
	length := inj.randomDuration(50*time.Millisecond, limit)
	switch {
	case !measurable:
		poll.Sleep(ctx, length)
	case length > limit*9/10:
		inj.measureStall(ctx, longFaultDuration)
	default:
		inj.measureStall(ctx, length)
	}
	return end()
}

// canMeasureStall reports whether confirms should continue promptly without one node: all nodes are
// caught up, no disk can hold undetected corruption, and clients publish continuously.
func (inj *injector) canMeasureStall(ctx context.Context) bool {
	if inj.counts["rot"] > 0 || inj.workload.rate < 1 {
		return false
	}
	_, err := inj.cluster.awaitHealthy(ctx, healthCheckTimeout)
	return err == nil
}

// measureStall waits for length and records the longest gap between confirms. It counts polling
// intervals instead of reading the clock, which excludes time in which this process was not
// scheduled.
func (inj *injector) measureStall(ctx context.Context, length time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, length)
	defer cancel()
	var stall, longest time.Duration
	for last := inj.workload.confirmed.Load(); poll.Sleep(ctx, pollInterval); {
		stall += pollInterval
		if now := inj.workload.confirmed.Load(); now != last {
			last, stall = now, 0
		}
		longest = max(longest, stall)
	}
	inj.stalls.add(longest)
	if longest > maxStall {
		inj.history.Violation("no publish was confirmed for %v, although a majority of the nodes was healthy and connected", longest)
	}
}
