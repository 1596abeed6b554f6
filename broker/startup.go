package broker

import (
	"bytes"
	"context"
	"fmt"
	"math"
	"time"

	"github.com/warrenmq/warren/broker/internal/proposer"
	"github.com/warrenmq/warren/fsm"
)

const clockAheadText = "stored clock is ahead of the wall clock; TTLs and delays use the stored clock until the wall clock catches up"

// begin prepares the replicated state for this term (rules 11 to 14). No client is served before it
// returns.
func (l *leadership) begin(ctx context.Context) error {
	b := l.broker
	b.clock.Start(b.machine.Clock())
	// Once the term's first entry is applied, everything that earlier leaders committed is applied
	// too.
	if err := l.system.Barrier(ctx); err != nil {
		return fmt.Errorf("apply the term's first entry: %w", err)
	}
	l.startLinks()
	boots, cold, err := l.detectColdStart(ctx)
	if err != nil {
		return err
	}
	if cold {
		if ahead := b.clock.StartCold(b.machine.Clock()); ahead > time.Minute {
			b.log.Error(clockAheadText, "ahead", ahead)
		}
	} else {
		b.clock.CatchUp(b.machine.Clock())
	}
	// A new cluster or a single node raises its feature level before serving the first client.
	// Other clusters raise it in the background, so that a failover does not wait for an
	// unreachable member.
	if b.machine.ClusterID() == "" || len(b.node.Members()) == 1 {
		if err := l.raiseFeatureLevel(ctx); err != nil {
			return err
		}
	}
	if id := b.node.ClusterID(); b.machine.ClusterID() == "" && id != "" {
		b.users.SetFounder()
		if err := l.markNewCluster(ctx); err != nil {
			return fmt.Errorf("mark the cluster as new: %w", err)
		}
		if _, err := l.system.Call(ctx, fsm.FoundCluster{ID: id}); err != nil {
			return fmt.Errorf("write the cluster id: %w", err)
		}
	}
	var first fsm.Command = fsm.LeaderStarted{Leader: b.node.Self().Server, Cold: cold, Boots: boots}
	var records []fsm.SessionRecord
	if !cold {
		records = b.machine.SessionRecords()
	}
	if len(records) > 0 {
		first = fsm.LeaderResumed{Leader: b.node.Self().Server, Boots: boots}
	}
	if _, err := l.system.Call(ctx, first); err != nil {
		return fmt.Errorf("begin the term: %w", err)
	}
	sessions, err := l.collectSessions(ctx, records)
	if err != nil {
		return fmt.Errorf("collect the sessions of other nodes: %w", err)
	}
	if err := l.repeat(ctx, fsm.DropExclusive{Limit: dropStep}); err != nil {
		return fmt.Errorf("drop exclusive queues: %w", err)
	}
	if err := l.endFormerSessions(ctx); err != nil {
		return fmt.Errorf("end earlier sessions of this term: %w", err)
	}
	if cold {
		if err := l.repeat(ctx, fsm.DropTransient{Limit: dropStep}); err != nil {
			return fmt.Errorf("drop transient objects: %w", err)
		}
	}
	l.adopt(sessions)
	l.renewUnused()
	return l.prepare(ctx, cold)
}

// renewUnused restarts the x-expires period of each queue whose remaining time is shorter than the
// time that the cluster had no leader, because clients could not use the queue during that outage.
func (l *leadership) renewUnused() {
	for _, q := range l.broker.machine.UnusedQueues(l.broker.clock.Now()+l.leaderless.Milliseconds(), math.MaxInt) {
		l.system.Post(fsm.UseQueue{Queue: q.Number})
	}
}

// repeat applies a command that works in bounded steps until it has nothing left to do.
func (l *leadership) repeat(ctx context.Context, c fsm.Command) error {
	for {
		r, err := l.system.Call(ctx, c)
		if err != nil || r.Messages == 0 {
			return err
		}
	}
}

// endFormerSessions cleans up after the sessions of an earlier leadership that failed in this same
// term. Those sessions could not submit their ClientGone command, and the DropExclusive command
// only deletes the queues of earlier terms.
func (l *leadership) endFormerSessions(ctx context.Context) error {
	for {
		owners := l.broker.machine.Owners(l.term, dropStep)
		if len(owners) == 0 {
			return nil
		}
		for _, owner := range owners {
			c := fsm.ClientGone{Session: owner}
			if err := l.system.Submit(ctx, true, proposer.NewSubmission(c, nil)); err != nil {
				return err
			}
		}
		if err := l.system.Wait(ctx); err != nil {
			return err
		}
	}
}

// detectColdStart reports whether the whole cluster was down (rule 13), which is the case if none
// of the known boot IDs is in the replicated state. It waits until it knows the boot IDs of a
// majority of voters, including this node.
func (l *leadership) detectColdStart(ctx context.Context) (boots []fsm.MemberBoot, cold bool, err error) {
	tick := time.NewTicker(bootsRetry)
	defer tick.Stop()
	for {
		boots = l.knownBoots()
		known := map[string]bool{}
		for _, m := range boots {
			known[m.Server] = true
		}
		voters, seen := l.broker.node.Voters(), 0
		for _, server := range voters {
			if known[server] {
				seen++
			}
		}
		if known[l.broker.node.Self().Server] && seen > len(voters)/2 {
			return boots, !l.anyRecorded(boots), nil
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return nil, false, ctx.Err()
		}
	}
}

// knownBoots returns the boot IDs that this node has seen, sorted by server.
func (l *leadership) knownBoots() []fsm.MemberBoot {
	seen := l.broker.node.Boots()
	boots := make([]fsm.MemberBoot, 0, len(seen))
	for _, server := range sortedKeys(seen) {
		boots = append(boots, fsm.MemberBoot{Server: server, Boot: seen[server]})
	}
	return boots
}

func (l *leadership) anyRecorded(boots []fsm.MemberBoot) bool {
	for _, recorded := range l.broker.machine.Boots() {
		for _, b := range boots {
			if b.Server == recorded.Server && bytes.Equal(b.Boot[:], recorded.Boot[:]) {
				return true
			}
		}
	}
	return false
}
