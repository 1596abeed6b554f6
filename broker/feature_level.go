package broker

import (
	"context"
	"fmt"
	"time"

	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/fsm"
)

// levelPollInterval is how often the leader polls the members while the feature level can rise.
const levelPollInterval = time.Second

// FeatureLevel returns the cluster's feature level as far as this node has applied the log.
func (b *Broker) FeatureLevel() uint16 { return b.machine.FeatureLevel() }

// watchFeatureLevel raises the feature level as members allow it. It returns at this release's
// highest level or when ctx ends.
func (l *leadership) watchFeatureLevel(ctx context.Context) {
	tick := time.NewTicker(levelPollInterval)
	defer tick.Stop()
	for l.broker.machine.FeatureLevel() < fsm.MaxFeatureLevel() {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		if err := l.raiseFeatureLevel(ctx); err != nil {
			return // the leadership has ended; the next leader resumes polling
		}
	}
}

// raiseFeatureLevel polls the members once and raises the level as far as all of them allow.
func (l *leadership) raiseFeatureLevel(ctx context.Context) error {
	b := l.broker
	poll, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	target := commonFeatureLevel(b.node.Status(poll), b.node.Members())
	for level := b.machine.FeatureLevel() + 1; level <= target; level++ {
		if _, err := l.system.Call(ctx, fsm.RaiseFeatureLevel{Level: level}); err != nil {
			return fmt.Errorf("raise the feature level to %d: %w", level, err)
		}
		b.log.Info("raised the cluster feature level", "feature_level", level)
	}
	l.startLinks()
	return l.markNewCluster(ctx)
}

// commonFeatureLevel returns the highest level that all members allow, non-voters included. A
// member that is unreachable, or that joined after the reports were requested, allows none.
func commonFeatureLevel(reports []cluster.MemberStatus, members []cluster.Member) uint16 {
	if len(members) == 0 {
		return 0
	}
	allowed := make(map[string]uint16, len(reports))
	for _, r := range reports {
		if r.Reachable {
			allowed[r.Server] = r.MaxFeatureLevel
		}
	}
	level := fsm.MaxFeatureLevel()
	for _, m := range members {
		level = min(level, allowed[m.Server])
	}
	return level
}
