package holder

import (
	"context"
	"time"

	"github.com/warrenmq/warren/broker/internal/internode/link"
)

const (
	// maxPause is how long sessions wait for a serving leader. It is less than the time after which
	// the leader ends the sessions of a silent holder.
	maxPause = 10 * time.Second
	// maxSnapshotPause replaces maxPause for established sessions while the leader reports that it is
	// waiting for a follower's snapshot. No other node could serve their clients either.
	maxSnapshotPause = time.Minute
	// maxResumePause does so while a new leader is linked but not ready. The time that it needs to resume
	// the sessions grows with their number in the whole cluster.
	maxResumePause = 5 * time.Minute
	// maxShutdownPause replaces all while the node stops. It exceeds a stream's ping interval.
	maxShutdownPause = 1500 * time.Millisecond

	checkInterval         = 250 * time.Millisecond // of the pause's length
	snapshotCheckInterval = 2 * time.Second        // at which the leader is asked during a pause
)

const reasonNotServing = "the new leader has not begun to serve clients; connect again later"

// snapshotWait is a leader's report that it cannot commit until a node has installed a snapshot.
type snapshotWait struct {
	nodeID string
	asked  time.Time
}

// lastServed returns when a serving leader was last known to be there, or the zero time.
func (h *Holder) lastServed() time.Time {
	h.mu.RLock()
	served := h.served
	h.mu.RUnlock()
	if served == nil {
		return time.Time{}
	}
	return served.lastContact()
}

// watchSnapshotWait asks during each pause whether the leader is waiting for a snapshot, until ctx
// ends.
func (h *Holder) watchSnapshotWait(ctx context.Context) {
	tick := time.NewTicker(snapshotCheckInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		if time.Since(h.lastServed()) < snapshotCheckInterval || len(h.list()) == 0 {
			continue
		}
		asked := time.Now()
		asking, cancel := context.WithTimeout(ctx, snapshotCheckInterval)
		if nodeID := h.node.AwaitedSnapshot(asking); nodeID != "" {
			h.snapshotWait.Store(&snapshotWait{nodeID, asked})
		}
		cancel()
	}
}

// limitPause ends the sessions that have waited too long for a leader.
func (h *Holder) limitPause() {
	h.mu.RLock()
	u, served := h.uplink, h.served
	h.mu.RUnlock()
	pause := time.Since(h.lastServed())
	newLimit, knownLimit, reason := maxPause, maxPause, reasonNoLeader
	// Both cases need recent contact with the leader, so a node that is cut off still waits only maxPause.
	if u != served && time.Since(u.lastContact()) < min(pause, maxPause) {
		knownLimit, reason = maxResumePause, reasonNotServing
	}
	if w := h.snapshotWait.Load(); w != nil && time.Since(w.asked) < min(pause, maxPause) {
		knownLimit = maxSnapshotPause
		reason = "the leader is waiting for node " + w.nodeID + " to install a snapshot; connect again later"
	}
	if h.stopping.Load() {
		newLimit, knownLimit = maxShutdownPause, maxShutdownPause
	}
	if pause < newLimit {
		return
	}
	known := 0
	for _, s := range h.list() {
		switch isKnown := s.isKnownToLeader(); {
		case isKnown && pause >= knownLimit:
			known++
			s.end(reason)
		case !isKnown && time.Since(s.created) >= newLimit:
			s.end(reason)
		}
	}
	if known > 0 {
		h.stats.countLoss(link.LostNoLeader, known)
		h.log.Warn("closed AMQP connections because no leader served them",
			"connections", known, "waited", knownLimit, "reason", reason)
		u.close() // so that a leader that has the sessions ends them too
	}
}
