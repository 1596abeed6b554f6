package cluster

import (
	"fmt"
	"time"

	"github.com/warrenmq/warren/cluster/internal/peer"
)

const quarantineMessage = "node is quarantined and will not take part in elections until it has caught up"

// quarantineOutdated is called when a peer knows a higher boot counter for this data directory,
// which means that an old copy was restored (rule 18).
func (n *Node) quarantineOutdated(known uint64, seenBy string) {
	// The reason is stored in the identity file.
	reason := fmt.Sprintf("the data directory was restored from an old copy: node %s has seen the "+
		"higher boot counter %d", seenBy, known)
	n.knownBoots.Store(max(known, n.knownBoots.Load()))
	n.quarantine(reason)
}

// quarantine excludes this node from elections until it has caught up with a current leader. If
// this node is the leader, the transport stops replicating, so that its lease expires.
func (n *Node) quarantine(reason string) {
	if n.eligibility.Quarantined.Swap(true) {
		return
	}
	n.log.Error(quarantineMessage, "reason", reason)
	if err := n.identity.Update(func(v *peer.Record) { v.Quarantined = reason }); err != nil {
		n.fail(err)
	}
}

// checkRestoredState checks for missing messages after a snapshot from the leader was restored, and
// schedules the snapshots that free the previous state's disk space.
func (n *Node) checkRestoredState() {
	if lost := n.incomplete(); lost != nil {
		n.markIncomplete(lost)
	}
	n.snapshots.replaceRetained()
}

// markIncomplete stops this node from serving clients until its missing messages are repaired.
//
// The node still votes, because its log is intact: in a cluster of three, one node with missing
// messages and one failed node must not prevent the third from leading. If that third node's log is
// behind, this node leads just long enough to replicate to it (see yieldLeadership).
func (n *Node) markIncomplete(lost error) {
	if n.eligibility.Incomplete.Swap(true) {
		return
	}
	n.log.Error("messages are missing from the state; node will not serve clients until they are repaired",
		"missing", lost)
	n.notifyRaftChanged() // a leader yields
}

// catchUpTarget is the commit index that a quarantined node must apply before it votes again.
//
// An entry that the node acknowledged before its data loss may be committed only later, by a leader
// whose disk is stalled: a leader announces a commit only after its own fsync. The target is
// therefore the end of the leader's log, catchUpDelay after the leader was first seen. It then
// stays fixed, because under load a majority with faster disks is always ahead of this node.
type catchUpTarget struct {
	term   uint64      // the leader's term
	seen   time.Time   // when the leader was first seen
	answer chan uint64 // delivers the leader's last index, or 0 on failure; nil unless it was asked
	commit uint64      // the index to apply; 0 until it is chosen
}

// catchUpDelay is how long a quarantined node follows a leader before it chooses the index to catch
// up to. A leader that has been replaced without noticing steps down in that time.
const catchUpDelay = 4 * time.Second

// canEndQuarantine chooses the commit index that a quarantined node must apply, once that choice is
// due, and reports whether the node has applied it. Only watchLeadership's goroutine calls it.
func (n *Node) canEndQuarantine() bool {
	target := &n.catchUp
	switch leader := n.Leadership(); {
	case n.transport.LeaderCommit() == 0 || leader.Server == "":
		*target = catchUpTarget{}
	case target.term != leader.Term:
		*target = catchUpTarget{term: leader.Term, seen: time.Now()}
	case target.commit != 0 || time.Since(target.seen) < catchUpDelay:
	case target.answer == nil:
		answer := make(chan uint64, 1)
		target.answer = answer
		n.spawn(func() { answer <- n.lastIndexOf(leader) })
	case len(target.answer) > 0:
		target.commit, target.answer = <-target.answer, nil
	}
	return n.raft.hasApplied(target.commit) && n.raft.logEndsInCurrentTerm()
}

// lastIndexOf asks a leader for the end of its log. It returns 0 if the leader does not answer or
// its term has ended.
func (n *Node) lastIndexOf(leader Leadership) uint64 {
	if leader.Local {
		return n.raft.LastIndex()
	}
	r, err := n.sendRequest(n.ctx, leader.Server, request{Op: opStatus})
	if err != nil || r.Term != leader.Term {
		return 0
	}
	return r.LastIndex
}

// maybeEndQuarantine lets the node lead again once its messages are repaired, and vote again once
// it has also caught up.
func (n *Node) maybeEndQuarantine() {
	if n.eligibility.Incomplete.Load() && n.incomplete() == nil {
		n.eligibility.Incomplete.Store(false)
		n.log.Warn("missing messages are repaired; node may lead again")
	}
	if !n.eligibility.Quarantined.Load() {
		return
	}
	if !n.canEndQuarantine() || n.incomplete() != nil {
		return
	}
	err := n.identity.Update(func(v *peer.Record) {
		v.Quarantined = ""
		if known := n.knownBoots.Load(); v.Boots <= known {
			v.Boots = known + 1
		}
	})
	if err != nil {
		n.fail(err)
		return
	}
	n.log.Warn("quarantine ended; node has caught up and votes again", "index", n.catchUp.commit)
	n.catchUp = catchUpTarget{}
	n.eligibility.Quarantined.Store(false)
	// Force new handshakes, which tell the peers the new boot counter.
	n.transport.CloseStreams()
}

// Quarantined reports whether this node may not lead because it has lost log entries, its vote or
// messages.
func (n *Node) Quarantined() bool {
	return n.eligibility.Quarantined.Load() || n.eligibility.Incomplete.Load()
}

// CaughtUp reports whether this node knows a leader and has applied everything that was committed a
// moment ago. It does not use the current commit index, which a follower with a slow disk may never
// reach under load.
func (n *Node) CaughtUp() bool {
	l := n.Leadership()
	return l.Local || l.Server != "" && n.raft.hasApplied(n.committed.Load())
}

// Replayed reports whether this node has applied the log that it started with. Without a leader it
// cannot, and its state is that of its last snapshot.
func (n *Node) Replayed() bool {
	return !n.restarted || n.raft.hasApplied(n.raft.lastAtStart) || !n.Leadership().Local && n.CaughtUp()
}

// incomplete returns what is missing from the state machine, or nil.
func (n *Node) incomplete() error {
	if n.config.Incomplete == nil {
		return nil
	}
	return n.config.Incomplete()
}
