package chaos

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/warrenmq/warren/cmd/internal/host/poll"
	"github.com/warrenmq/warren/cmd/internal/tools/chaos/closes"
	"github.com/warrenmq/warren/protocol/native"
)

const (
	fullDiskFault = "full disk"
	// A disk that fills slowly goes from slowFillFrom free bytes to none in slowFillSteps.
	slowFillFrom  = 40 << 20
	slowFillSteps = 20
	slowFillPause = 100 * time.Millisecond
)

// smallDiskNode returns the index of the node whose data directory is on a size-limited tmpfs, or
// -1 if there is none.
func (c *cluster) smallDiskNode() int {
	return slices.IndexFunc(c.nodes, func(n *node) bool { return n.disk != nil })
}

// fillDisk fills a node's disk completely, slowly or at once, and often while the node leads. If the
// other nodes are healthy, they must continue, and the node must stay up and catch up afterwards.
// Otherwise it may use up its reserve and exit with status exitDisk.
func (inj *injector) fillDisk(ctx context.Context, node int) error {
	m, began := inj.cluster.nodes[node], time.Now()
	lead, slowly := inj.rand.IntN(2) == 0, inj.rand.IntN(2) == 0
	if err := m.disk.fill(slowFillFrom); err != nil { // this part can take seconds
		return err
	}
	if lead { // after a failure, the fault affects a follower
		_, _ = inj.cluster.send(ctx, node, http.MethodPost, "/v1/cluster/transfer-leader", fmt.Sprintf(`{"node": %q}`, m.id))
	}
	_, err := inj.cluster.awaitHealthy(ctx, rejoinTimeout)
	if ctx.Err() != nil {
		return m.disk.release()
	}
	healthy := err == nil && inj.counts["rot"] == 0 // corruption may be undetected
	inj.logf("  leader: %t, slowly: %t", inj.cluster.leader(ctx) == node, slowly)
	inj.startBurst(ctx)
	filled := make(chan error, 1)
	go func() { filled <- fill(ctx, m.disk, slowly) }()
	length := inj.randomDuration(3*time.Second, 8*time.Second)
	if healthy && inj.workload.rate >= 1 {
		inj.measureStall(ctx, length)
		inj.reportUnhealthy(ctx, "while the disk of "+m.id+" was full", inj.awaitPublishing(ctx))
	} else {
		poll.Sleep(ctx, length)
	}
	if err := errors.Join(<-filled, m.disk.release()); err != nil {
		return err
	}
	if !m.Ended() {
		_, err := inj.cluster.awaitHealthy(ctx, catchUpTimeout)
		inj.reportUnhealthy(ctx, "after the disk of "+m.id+" was full", err)
		return nil
	}
	if status, err := m.Await(stopTimeout); healthy || err != nil || status != exitDisk {
		inj.history.Violation("%s exited with status %d on a full disk; see its log", m.Name, status)
	}
	inj.logf("  %s exited; restarting it", m.id)
	inj.cluster.faults.Begin(node, closes.Down, inj.cluster.faults.current, began) // the time of the exit is unknown
	inj.cluster.net.Down(node)
	return inj.rejoin(ctx, node)
}

func fill(ctx context.Context, disk *smallDisk, slowly bool) error {
	for left := int64(slowFillFrom); slowly && left > 0 && poll.Sleep(ctx, slowFillPause); left -= slowFillFrom / slowFillSteps {
		if err := disk.fill(left); err != nil {
			return err
		}
	}
	return disk.fill(0)
}

// awaitPublishing waits until no alarm blocks publishers, the leader has disk space, and another
// publish has been confirmed.
func (inj *injector) awaitPublishing(ctx context.Context) error {
	confirmed := inj.workload.confirmed.Load()
	return await(ctx, maxStall, "publishing to continue", func(ctx context.Context) error {
		leader := inj.cluster.leader(ctx)
		if leader < 0 {
			return errors.New("no leader")
		}
		s, err := inj.cluster.status(ctx, leader)
		for _, m := range s.Members {
			if m.Alarm != "" || m.State == native.StateLeader && m.LeftBehind() {
				return fmt.Errorf("%s %s: %s", m.State, m.ID, s.Trouble(m))
			}
		}
		if err == nil && inj.workload.confirmed.Load() == confirmed {
			err = errors.New("no publish was confirmed")
		}
		return err
	})
}

// checkFullDiskCloses returns an error if a connection on a healthy node was closed, for whatever
// reason, in a run with only full disks.
func (r *run) checkFullDiskCloses() error {
	if r.survival == nil || !slices.Equal(r.Faults, []string{fullDiskFault}) {
		return nil
	}
	full := r.cluster.nodes[r.cluster.smallDiskNode()].id
	for _, c := range r.survival.Closed {
		if c.Node != full {
			return fmt.Errorf("connection %s on %s was closed, although only the disk of %s was full: %q", c.Client, c.Node, full, c.Error)
		}
	}
	return nil
}
