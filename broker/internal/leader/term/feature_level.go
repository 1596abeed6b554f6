package term

import (
	"context"
	"fmt"
	"time"

	"github.com/warrenmq/warren/broker/internal/internode/members"
	"github.com/warrenmq/warren/broker/internal/leader/proposer"
	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/fsm"
)

// levelPollInterval is how often the leader polls the members while the feature level can rise.
const levelPollInterval = time.Second

// WatchFeatureLevel raises the feature level as members allow it. It returns at this release's
// highest level or when ctx ends.
func (d *Duties) WatchFeatureLevel(ctx context.Context) {
	tick := time.NewTicker(levelPollInterval)
	defer tick.Stop()
	for d.Machine.FeatureLevel() < fsm.MaxFeatureLevel() {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		if err := d.RaiseFeatureLevel(ctx); err != nil {
			return // the leadership has ended; the next leader resumes polling
		}
	}
}

// RaiseFeatureLevel polls the members once and raises the level as far as all of them allow.
func (d *Duties) RaiseFeatureLevel(ctx context.Context) error {
	target := commonFeatureLevel(members.Poll(ctx, d.Node), d.Node.Members())
	if current := d.Machine.FeatureLevel(); current < target {
		if err := d.raise(ctx, current, target); err != nil {
			return fmt.Errorf("raise the feature level to %d: %w", target, err)
		}
		d.Logger.Info("raised the cluster feature level", "feature_level", target)
		d.CreateConsoleKey(ctx)
	}
	d.StartLinks()
	return nil
}

// raise submits all steps for one log entry. At a level in between, an import would skip definitions
// that every member supports.
func (d *Duties) raise(ctx context.Context, current, target uint16) error {
	var steps []proposer.Submission
	for level := current + 1; level <= target; level++ {
		steps = append(steps, proposer.NewSubmission(fsm.RaiseFeatureLevel{Level: level}, nil))
	}
	if err := d.Levels.Submit(ctx, true, steps...); err != nil {
		return err
	}
	return d.Levels.Wait(ctx)
}

// commonFeatureLevel returns the highest level that all members allow, non-voters included. A
// member that is unreachable, or that joined after the reports were requested, allows none.
func commonFeatureLevel(reports []cluster.MemberStatus, all []cluster.Member) uint16 {
	if len(all) == 0 {
		return 0
	}
	allowed := make(map[string]uint16, len(reports))
	for _, r := range reports {
		if r.Reachable {
			allowed[r.Server] = r.MaxFeatureLevel
		}
	}
	level := fsm.MaxFeatureLevel()
	for _, m := range all {
		level = min(level, allowed[m.Server])
	}
	return level
}
