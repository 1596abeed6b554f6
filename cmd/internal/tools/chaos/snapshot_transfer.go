package chaos

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/warrenmq/warren/cmd/internal/tools/chaos/clients"
)

// snapshotFault is the name of the fault in which the leader fails while it sends a snapshot. It
// affects two nodes at once and changes the nodes' flags, so a run has it only on request.
const snapshotFault = "interrupted snapshot"

// The backlog makes the leader truncate its log, and a transfer at snapshotRate last for seconds.
const (
	backlogQueue       = "snapshot-backlog"
	backlogMessages    = 64
	backlogMessageSize = 256 << 10
	snapshotRate       = 4 << 20 // bytes per second
)

// snapshotRounds records the leader failures of snapshotFault.
type snapshotRounds struct {
	failures    []leaderFailure
	interrupted int // failures after which the follower logged an incomplete snapshot
}

// leaderFailure lasts until all nodes are healthy again.
type leaderFailure struct {
	node     int
	from, to time.Time
}

// forbidsClose reports whether another node was the failed leader at the given time. No outage then
// justifies closing a connection to this one.
func (s *snapshotRounds) forbidsClose(node int, at time.Time) bool {
	return slices.ContainsFunc(s.failures, func(f leaderFailure) bool {
		return f.node != node && at.After(f.from) && at.Before(f.to)
	})
}

// prepareSnapshotFault limits the nodes' snapshot rate if the run names snapshotFault, and otherwise
// removes that fault.
func (r *run) prepareSnapshotFault(n *nemesis) {
	if !slices.Contains(r.Faults, snapshotFault) {
		n.faults = slices.DeleteFunc(n.faults, func(f fault) bool { return f.name == snapshotFault })
		return
	}
	rate := snapshotRate + r.Backlog/4 // the two piles add less than 8 s, which is within maxStall
	for _, node := range r.cluster.nodes {
		node.Args = append(node.Args, "--snapshot-rate", fmt.Sprint(rate))
	}
}

// checkSnapshotFault fails a run that names snapshotFault but has not tested it.
func (r *run) checkSnapshotFault() error {
	if slices.Contains(r.Faults, snapshotFault) && r.injector.snapshots.interrupted == 0 {
		return errors.New("no snapshot transfer was interrupted; run for longer")
	}
	return nil
}

// interruptSnapshot keeps a follower down until it needs a snapshot, and fails the leader during the
// transfer. It completes even if the time for faults ends meanwhile.
func (inj *injector) interruptSnapshot(_ context.Context, follower int) error {
	ctx, c := inj.workload.waiting, inj.cluster
	if _, err := c.awaitHealthy(ctx, catchUpTimeout); err != nil {
		inj.reportUnhealthy(ctx, "before a snapshot transfer", err)
		return nil
	}
	if follower == c.leader(ctx) {
		follower = (follower + 1) % len(c.nodes)
	}
	if err := c.kill(follower); err != nil {
		return err
	}
	if err := errors.Join(inj.changeBacklog(ctx, publishBacklog), c.start(follower)); err != nil {
		return err
	}
	if leader := c.awaitTransfer(ctx, follower); leader < 0 {
		inj.logf("%s received no snapshot", c.nodes[follower].id)
	} else if err := inj.failSender(ctx, leader, follower); err != nil {
		return err
	}
	return inj.changeBacklog(ctx, func(ctx context.Context, s clients.Session) error {
		return await(ctx, catchUpTimeout, "the backlog to be deleted", func(ctx context.Context) error {
			if done, err := s.DeleteQueue(ctx, backlogQueue); !done {
				return errors.Join(errors.New("no answer"), err)
			}
			return nil
		})
	})
}

// failSender pauses or kills the leader, in turns, until the other nodes serve without it.
func (inj *injector) failSender(ctx context.Context, leader, follower int) error {
	c, rounds := inj.cluster, &inj.snapshots
	how, fail, restore := "paused", c.pause, c.resume
	if len(rounds.failures)%2 == 1 {
		how, fail, restore = "killed", c.kill, c.start
	}
	incomplete := c.nodes[follower].incompleteSnapshots()
	inj.startBurst(ctx)
	began := time.Now()
	if err := fail(leader); err != nil {
		return err
	}
	confirmed := inj.workload.confirmed.Load()
	err := await(ctx, maxStall, "a confirm from a new leader", func(ctx context.Context) error {
		if _, err := c.get(ctx, follower, "/healthz/ready"); err != nil {
			confirmed = inj.workload.confirmed.Load()
			return err
		}
		if inj.workload.rate >= 1 && inj.workload.confirmed.Load() == confirmed {
			return errors.New("no publish was confirmed")
		}
		return nil
	})
	inj.reportUnhealthy(ctx, "after the sender of a snapshot was "+how, err)
	inj.stalls.add(time.Since(began))
	if c.nodes[follower].incompleteSnapshots() > incomplete {
		rounds.interrupted++
		inj.logf("%s was %s while it sent a snapshot to %s; waited %.1f s for the others",
			c.nodes[leader].id, how, c.nodes[follower].id, time.Since(began).Seconds())
	}
	if err := restore(leader); err != nil {
		return err
	}
	_, err = c.awaitHealthy(ctx, catchUpTimeout)
	inj.reportUnhealthy(ctx, "after an interrupted snapshot transfer", err)
	rounds.failures = append(rounds.failures, leaderFailure{leader, began, time.Now()})
	return nil
}

// changeBacklog calls change with a native session, which reconnects by itself.
func (inj *injector) changeBacklog(ctx context.Context, change func(context.Context, clients.Session) error) error {
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	s, err := inj.workload.protocols[0].Open(ctx, backlogQueue, nil)
	if err != nil {
		return err
	}
	defer s.Close(ctx)
	return change(ctx, s)
}

func publishBacklog(ctx context.Context, s clients.Session) error {
	if _, _, err := s.DeclareQueue(ctx, clients.Queue{Name: backlogQueue}); err != nil {
		return fmt.Errorf("declare the backlog: %w", err)
	}
	body := make([]byte, backlogMessageSize)
	for range backlogMessages {
		pending, ok := s.Publish(ctx, clients.Publish{Key: backlogQueue, Body: body})
		if !ok {
			return errors.New("publish the backlog: the session has ended")
		}
		if _, err := pending.Wait(ctx); err != nil {
			return fmt.Errorf("publish the backlog: %w", err)
		}
	}
	return nil
}

// awaitTransfer waits until a follower has received part of a snapshot. It returns the leader, or -1
// if there is no leader or no transfer.
func (c *cluster) awaitTransfer(ctx context.Context, follower int) (leader int) {
	started := time.Now() // older files were left by the previous process
	err := await(ctx, rejoinTimeout, "a snapshot transfer", func(context.Context) error {
		dir := filepath.Join(c.nodes[follower].data, "snapshots")
		entries, _ := os.ReadDir(dir)
		for _, e := range entries {
			info, err := os.Stat(filepath.Join(dir, e.Name(), "stream"))
			if err == nil && filepath.Ext(e.Name()) == ".tmp" && info.Size() >= 1<<20 && info.ModTime().After(started) {
				return nil
			}
		}
		return os.ErrNotExist
	})
	if err != nil {
		return -1
	}
	return c.leader(ctx)
}

// incompleteSnapshots counts the transfers that ended early, according to the receiver's log.
func (n *node) incompleteSnapshots() int {
	log, _ := os.ReadFile(n.Log()) // the final checks report an unreadable log
	return bytes.Count(log, []byte("failed to copy snapshot")) + bytes.Count(log, []byte("failed to receive whole snapshot"))
}
