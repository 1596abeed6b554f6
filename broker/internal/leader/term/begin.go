package term

import (
	"context"
	"fmt"
	"math"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/internal/leader/proposer"
	"github.com/warrenmq/warren/fsm"
)

// Begin sets the clock and writes the term's first commands. It returns the sessions that may resume,
// and whether the whole cluster was down.
func (d *Duties) Begin(ctx context.Context) (records []fsm.SessionRecord, cold bool, err error) {
	d.Clock.Unset()
	var readings proposer.Readings
	var reading sync.WaitGroup
	reading.Go(func() { readings = d.WallClocks.read(ctx, proposer.Readings.HasMajority) })
	defer reading.Wait()
	// Once the term's first entry is applied, everything that earlier leaders committed is applied
	// too.
	if err := d.System.Barrier(ctx); err != nil {
		return nil, false, fmt.Errorf("apply the term's first entry: %w", err)
	}
	d.StartLinks()
	boots, cold, err := d.detectColdStart(ctx)
	if err != nil {
		return nil, false, err
	}
	reading.Wait()
	if added := d.startClock(ctx, readings); !cold { // a cold start renews all queues
		d.downtime = added
	}
	// A new cluster or a single node raises its feature level before serving the first client.
	// Other clusters raise it in the background, so that a failover does not wait for an
	// unreachable member.
	if d.Machine.ClusterID() == "" || len(d.Node.Members()) == 1 {
		if err := d.RaiseFeatureLevel(ctx); err != nil {
			return nil, false, err
		}
	}
	if id := d.Node.ClusterID(); d.Machine.ClusterID() == "" && id != "" {
		if _, err := d.System.Call(ctx, fsm.FoundCluster{ID: id}); err != nil {
			return nil, false, fmt.Errorf("write the cluster id: %w", err)
		}
	}
	recovered, err := d.recordRecovery(ctx, cold)
	if err != nil {
		return nil, false, fmt.Errorf("record the recovery: %w", err)
	}
	var first fsm.Command = fsm.LeaderStarted{Leader: d.Node.Self().Server, Cold: cold, Boots: boots}
	if !cold {
		records = d.Machine.SessionRecords()
	}
	if len(records) > 0 {
		first = fsm.LeaderResumed{Leader: d.Node.Self().Server, Boots: boots}
	}
	if _, err := d.System.Call(ctx, first); err != nil {
		return nil, false, fmt.Errorf("begin the term: %w", err)
	}
	if recovered {
		d.ReportHold()
	}
	return records, cold, nil
}

// CleanUp deletes what belonged to ended sessions and, after a cold start, the transient objects. It
// also waits for the commands that were posted to System before.
func (d *Duties) CleanUp(ctx context.Context, cold bool) error {
	if err := d.repeat(ctx, fsm.DropExclusive{Limit: DropStep}); err != nil {
		return fmt.Errorf("drop exclusive queues: %w", err)
	}
	if err := d.endFormerSessions(ctx); err != nil {
		return fmt.Errorf("end earlier sessions of this term: %w", err)
	}
	if cold {
		if err := d.repeat(ctx, fsm.DropTransient{Limit: DropStep}); err != nil {
			return fmt.Errorf("drop transient objects: %w", err)
		}
	}
	return nil
}

// RenewUnused restarts the x-expires period of each queue whose remaining time is shorter than the
// time that the cluster had no leader, because clients could not use the queue during that outage.
func (d *Duties) RenewUnused(leaderless time.Duration) {
	for _, q := range d.Machine.UnusedQueues(d.Clock.Now()+max(leaderless, d.downtime).Milliseconds(), math.MaxInt) {
		d.System.Post(fsm.UseQueue{Queue: q.Number})
	}
}

// repeat applies a command that works in bounded steps until it has nothing left to do.
func (d *Duties) repeat(ctx context.Context, c fsm.Command) error {
	for {
		r, err := d.System.Call(ctx, c)
		if err != nil || r.Messages == 0 {
			return err
		}
	}
}

// endFormerSessions cleans up after the sessions of an earlier leadership that failed in this same
// term. Those sessions could not submit their ClientGone command, and the DropExclusive command
// only deletes the queues of earlier terms.
func (d *Duties) endFormerSessions(ctx context.Context) error {
	for {
		owners := d.Machine.Owners(d.Term, DropStep)
		if len(owners) == 0 {
			return nil
		}
		for _, owner := range owners {
			c := fsm.ClientGone{Session: owner}
			if err := d.System.Submit(ctx, true, proposer.NewSubmission(c, nil)); err != nil {
				return err
			}
		}
		if err := d.System.Wait(ctx); err != nil {
			return err
		}
	}
}
