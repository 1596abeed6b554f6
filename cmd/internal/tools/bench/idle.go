package bench

import (
	"context"
	"time"

	"github.com/warrenmq/warren/cmd/internal/host/poll"
	"github.com/warrenmq/warren/cmd/internal/tools/bench/usage"
)

// maxSettle bounds the pause that keeps a cluster's start out of the idle measurement.
const maxSettle = 2 * time.Second

// IdleCPU is the CPU use of nodes without clients, in percent of a core.
type IdleCPU struct {
	Leader   float64 `json:"leader"`
	Follower float64 `json:"follower"` // the mean of all followers
}

func (r *run) measureIdle(ctx context.Context, result *Result) error {
	finding, cancel := context.WithTimeout(ctx, r.o.Timeout)
	defer cancel()
	leader, err := r.o.Cluster.LeaderNode(finding, r.topology.Queues[0])
	if err != nil {
		return err
	}
	poll.Sleep(ctx, min(r.o.Duration, maxSettle))
	before, err := cpuTimes(r.o.Servers)
	if err != nil {
		return err
	}
	began := time.Now()
	poll.Sleep(ctx, r.o.Duration)
	after, err := cpuTimes(r.o.Servers)
	if err != nil {
		return err
	}
	result.Seconds, result.IdleCPU = time.Since(began).Seconds(), &IdleCPU{}
	for node := range after {
		percent := 100 * (after[node] - before[node]).Seconds() / result.Seconds
		if node == leader {
			result.IdleCPU.Leader = percent
		} else {
			result.IdleCPU.Follower += percent / float64(len(after)-1)
		}
	}
	return nil
}

func cpuTimes(pids []int) (times []time.Duration, err error) {
	for _, pid := range pids {
		u, err := usage.Of([]int{pid})
		if err != nil {
			return nil, err
		}
		times = append(times, u.CPU)
	}
	return times, nil
}
