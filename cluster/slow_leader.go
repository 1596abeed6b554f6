package cluster

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/cluster/internal/latency"
	"github.com/warrenmq/warren/cluster/internal/peer"
)

// slowTransferTimeout limits the transfer of a slow leader, which needs some of its slow commits.
const slowTransferTimeout = 15 * time.Second

// HandOverIfSlow watches this leader until ctx ends, and transfers the leadership if another node would
// commit much faster (rule 35). pause is as for HandOverTo. Calls must not overlap.
func (n *Node) HandOverIfSlow(ctx context.Context, pause func(context.Context) (resume func())) {
	defer n.latency.EndTerm()
	for {
		survey := n.surveyLatency(ctx, n.latency.Suspects())
		if ctx.Err() != nil {
			return
		}
		successor, reason := n.latency.Observe(survey)
		if successor == "" {
			continue
		}
		ctx, cancel := context.WithTimeout(WithTransferReason(ctx, reason), slowTransferTimeout)
		_, err := n.HandOverTo(ctx, peer.NodeID(successor), func() func() { return pause(ctx) })
		cancel()
		leads := n.isLeader()
		n.latency.Transferred(!leads)
		if leads {
			n.log.Warn("slow leader failed to transfer leadership", "reason", reason, "error", err)
		}
	}
}

// surveyLatency measures one round on the leader, and also on the followers if compare is set.
func (n *Node) surveyLatency(ctx context.Context, compare bool) latency.Survey {
	voters := n.Voters()
	s := latency.Survey{Leader: n.server, Voters: len(voters)}
	compare = compare && len(voters) > 2 // otherwise every majority includes this node
	var followers sync.WaitGroup
	if compare {
		followers.Go(func() { s.Followers = n.askLatency(ctx) })
	}
	began, bytes, fsync := time.Now(), n.machine.totalBytes.Load(), n.timeFsyncs(compare)
	n.transport.TakeRoundTrips()
	s.CPUWait, s.Leaseless = latency.SampleRound(ctx, n.LeaseValid)
	s.LogRate = float64(n.machine.totalBytes.Load()-bytes) / latency.Round.Seconds()
	followers.Wait()
	s.Own = latency.Figures{RoundTrips: n.transport.TakeRoundTrips(), Fsync: fsync()}
	maps.DeleteFunc(s.Own.RoundTrips, func(server string, _ time.Duration) bool { return !slices.Contains(voters, server) })
	s.Took = time.Since(began)
	return s
}

// timeFsyncs returns a function that returns the mean duration of the log's fsyncs since this call,
// without waiting for the disk. If there were none and probe is set, it returns that of a probe.
func (n *Node) timeFsyncs(probe bool) func() time.Duration {
	syncs, total := n.syncs.Load(), n.syncTime.Load()
	probed := make(chan time.Duration, 1)
	if probe {
		n.spawn(func() { d, _ := n.disk.probe(); probed <- d })
	}
	return func() (mean time.Duration) {
		if count := int64(n.syncs.Load() - syncs); count > 0 {
			mean = time.Duration((n.syncTime.Load() - total) / count)
		} else if len(probed) > 0 {
			mean = <-probed
		}
		_, running := n.stores.OldestOperation()
		return max(mean, running)
	}
}

// askLatency returns the figures of the voters that answer opMeasureLatency.
func (n *Node) askLatency(ctx context.Context) map[string]latency.Figures {
	return gather(n.respondingVoters(), func(server string) (latency.Figures, bool) {
		r, err := n.sendRequest(ctx, server, request{Op: opMeasureLatency})
		return r.extension.Latency, err == nil && !r.extension.LeftBehind && r.Quarantined == ""
	})
}

// latencyReply answers opMeasureLatency.
func (n *Node) latencyReply(ctx context.Context, leader string) (r reply) {
	ctx, cancel := context.WithTimeout(ctx, latency.Round)
	defer cancel()
	fsync := n.timeFsyncs(true)
	others := slices.DeleteFunc(n.Voters(), func(s string) bool { return s == n.server || s == leader })
	roundTrips := gather(others, func(server string) (time.Duration, bool) {
		c, _, err := n.openRequest(ctx, server, request{Op: opEcho})
		if err != nil {
			return 0, false
		}
		return latency.Ping(ctx, c).Average()
	})
	<-ctx.Done()
	r.Quarantined, r.extension.LeftBehind = n.identity.Get().Quarantined, n.leftBehind()
	r.extension.Latency = latency.Figures{Fsync: fsync(), RoundTrips: roundTrips,
		Declines: n.latency.Declines() || n.Quarantined() || n.space.State().Full}
	return r
}

// gather calls ask for all servers concurrently, and returns the answers by server ID.
func gather[ID ~string, T latency.Figures | time.Duration](servers []ID, ask func(string) (T, bool)) map[string]T {
	var mu sync.Mutex
	var work sync.WaitGroup
	answers := map[string]T{}
	for _, server := range servers {
		work.Go(func() {
			if answer, ok := ask(string(server)); ok {
				mu.Lock()
				defer mu.Unlock()
				answers[string(server)] = answer
			}
		})
	}
	work.Wait()
	return answers
}

// SlowNodes yields the ID of each node that this one has found to be slow, with a description.
func (n *Node) SlowNodes(yield func(nodeID, summary string) bool) {
	for _, f := range n.latency.Findings() {
		if !yield(f.NodeID, f.Summary) {
			return
		}
	}
}
