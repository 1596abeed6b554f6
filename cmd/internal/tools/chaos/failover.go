package chaos

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"github.com/warrenmq/warren/cmd/internal/host/poll"
)

// Failover starts a cluster and kills its leader the given number of times while clients publish
// and consume. It measures how long each client waits after each kill.
func Failover(ctx context.Context, o Options, kills int) (report FailoverReport, err error) {
	if kills < 1 || o.Rate <= 0 {
		return report, errors.New("the number of kills and the rate must be above zero")
	}
	r, err := open(ctx, o)
	if err != nil {
		return report, err
	}
	defer func() { report.Dir, err = r.close(ctx, err) }()
	if err := r.declareSteady(ctx); err != nil {
		return report, err
	}
	meters, err := r.killLeaders(ctx, kills)
	if err != nil {
		return report, err
	}
	return FailoverReport{Result: r.finish(), Kills: kills, Gaps: r.gaps(meters)}, ctx.Err()
}

func (r *run) killLeaders(ctx context.Context, kills int) (meters []*gapMeter, err error) {
	r.phases.begin(ctx)
	defer r.phases.end()
	meters = r.startSteady()
	random := rand.New(rand.NewPCG(r.Seed, 0))
	for kill := range kills {
		if err := r.awaitProgress(ctx, meters); err != nil {
			return nil, err
		}
		poll.Sleep(ctx, time.Duration(random.Int64N(int64(500*time.Millisecond))))
		leader := r.cluster.leader(ctx)
		if leader < 0 {
			return nil, errors.Join(errors.New("no leader"), ctx.Err())
		}
		for _, m := range meters {
			m.reset()
		}
		if err := r.cluster.kill(leader); err != nil {
			return nil, err
		}
		if err := r.awaitProgress(ctx, meters); err != nil {
			return nil, err
		}
		longest := time.Duration(0)
		for _, m := range meters {
			_, gap := m.get()
			m.gaps.add(gap)
			longest = max(longest, gap)
		}
		r.logf("kill %d of %d: %s; all clients recovered after %d ms", kill+1, kills, r.cluster.nodes[leader].id, longest.Milliseconds())
		if err := r.cluster.start(leader); err != nil {
			return nil, err
		}
		if _, err := r.cluster.awaitHealthy(ctx, catchUpTimeout); err != nil {
			return nil, err
		}
	}
	r.stopPublishing()
	r.publishers.Wait()
	r.drain(ctx)
	return meters, ctx.Err()
}
