package cluster

import (
	"context"
	"errors"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/internal/peer"
	"github.com/warrenmq/warren/cluster/internal/space"
)

// levelSpareDisks is the feature level from which nodes report their disk space to the leader, and
// may refuse its entries.
const levelSpareDisks = 9

const (
	spaceTick           = 100 * time.Millisecond
	lowSpaceTick        = 20 * time.Millisecond // on a leader that is not throttled although it is low
	spaceReportInterval = 200 * time.Millisecond
	spaceReportTimeout  = 2 * time.Second
	// spaceRetry is how often a node asks again for an entry that did not fit.
	spaceRetry = 10 * time.Second
	// awaitedLogTicks is how many checks a full follower has to catch up before the leader warns.
	awaitedLogTicks = 20
	// keepUpTimeouts is the number of heartbeat timeouts within which a follower must have accepted
	// an append to replace a full node in the majority.
	keepUpTimeouts = 4
	// A full leader's attempts to transfer leadership pause consumers, so they become rarer.
	fullTransferTimeout                = 2 * time.Second
	minTransferRetry, maxTransferRetry = 500 * time.Millisecond, 30 * time.Second
)

var errDiskFull = errors.New("this node's disk is full, so it stores no new messages: free some space or " +
	"enlarge the disk, and it catches up by itself")

// DiskPolicy lets the cluster continue without a node whose disk is full.
type DiskPolicy struct {
	// MinFree is the free space, in bytes, below which the disk is full. It stays full until a quarter
	// more is free.
	MinFree uint64
	// Free returns the free bytes, and those that a reserve can still release.
	Free func() (free, reserve uint64, err error)
	// NeedAll means that this node refuses no entries, and that no node is spare while it leads.
	NeedAll bool
	// HandOver stops proposals and calls Node.TransferLeadership.
	HandOver func(context.Context) error
	// LeaderApplied receives the leader's applied index while this node refuses entries.
	LeaderApplied func(index uint64)
}

// DiskSpace is what a node's free disk space means for the cluster.
type DiskSpace struct {
	Full bool
	// Spare means that a majority of the voters has clearly more space, so that publishers need not
	// wait for this node's disk. A follower that is full and spare falls behind.
	Spare bool
}

// DiskSpace returns the state of this node's disk. ok is false unless a DiskPolicy is in effect.
func (n *Node) DiskSpace() (_ DiskSpace, ok bool) {
	if ok = n.hasDiskPolicy(); ok && !n.watchesSpace.Load() { // before the first check
		return DiskSpace{Spare: !n.isLeader() && n.presumedSpare()}, true
	}
	s := n.space.State()
	return DiskSpace{Full: s.Full, Spare: s.Spare}, ok
}

// presumedSpare reports whether this node counts as spare as a follower that has no verdict.
func (n *Node) presumedSpare() bool { return !n.config.DiskPolicy.NeedAll && len(n.Voters()) > 2 }

func (n *Node) hasDiskPolicy() bool {
	return n.config.DiskPolicy != nil && n.featureLevel() >= levelSpareDisks
}

// leftBehind reports whether this node does not follow the log for lack of space, or may stop at
// any time.
func (n *Node) leftBehind() bool {
	s := n.space.State()
	return s.Refusing || s.Full && s.Spare
}

// LeftBehindBy returns the leader's server ID if this node's state may be far behind it for lack of
// disk space. It returns "" otherwise, and if the leader is unknown or its release predates DiskPolicy.
func (n *Node) LeftBehindBy() (leader string) {
	if !n.leftBehind() && n.installs.needed() == 0 && n.machine.applied.Load() >= n.missed.Load() {
		return ""
	}
	if l := n.Leadership(); !l.Local && n.member(l.Server).Commands >= levelSpareDisks {
		return l.Server
	}
	return ""
}

// admitAppend implements transport.Options.Admit.
func (n *Node) admitAppend(a space.Append) bool {
	return n.lag.Admit(a, n.snapshots.freesMemorySoon) &&
		(!n.watchesSpace.Load() || n.config.DiskPolicy.NeedAll || n.space.Admit(a))
}

// snapshotRoom returns the bytes that a received snapshot may take.
func (n *Node) snapshotRoom() (uint64, error) {
	if n.config.DiskFree == nil {
		return 0, errors.ErrUnsupported
	}
	free, err := n.config.DiskFree()
	return n.space.SnapshotRoom(free), err
}

// spaceWatch is the state of watchSpace.
type spaceWatch struct {
	sent            space.Report // the last report that a leader has answered
	sentAt, retryAt time.Time
	leftBehind      bool

	awaitedTicks int // consecutive checks at which this leader has waited for a follower's disk

	term          uint64 // the last term that this node has led
	elected       time.Time
	transferAt    time.Time
	transferRetry time.Duration // 0 unless a transfer has failed
}

// watchSpace applies Config.DiskPolicy until the node closes.
func (n *Node) watchSpace() {
	if n.config.DiskPolicy == nil {
		return
	}
	var w spaceWatch
	tick := time.NewTicker(spaceTick) // shares its wake-ups with the node's other tickers
	defer tick.Stop()
	for {
		next := tick.C
		if n.hasDiskPolicy() {
			n.checkSpace(&w)
			if s := n.space.State(); s.Low && s.Spare && n.isLeader() {
				next = time.After(lowSpaceTick)
			}
		}
		select {
		case <-next:
		case <-n.ctx.Done():
			return
		}
	}
}

func (n *Node) checkSpace(w *spaceWatch) {
	l := n.Leadership()
	if !l.Local && n.space.State().Report == (space.Report{}) {
		// If the disk fills at once, refuse entries until the leader says that it needs this node.
		n.space.Decide(space.Verdict{Spare: n.presumedSpare()}, 0)
	}
	n.space.Measure()
	if n.space.State().Full && n.raft.LastIndex() >= n.transport.LeaderCommit() && n.raft.logEndsInCurrentTerm() {
		n.space.CaughtUp()
	}
	n.watchesSpace.Store(true)
	if l.Local {
		n.checkLeaderSpace(w, l.Term)
	} else if l.Server != "" {
		n.reportSpace(w, l.Server)
	}
	n.logAwaitedDisk(w)
	behind := n.leftBehind()
	n.eligibility.Full.Store(behind)
	switch {
	case behind && !w.leftBehind:
		n.log.Warn("replication to this node paused: its disk is full; free some space or enlarge the disk")
	case w.leftBehind && !behind:
		n.log.Info("replication to this node resumed", "disk_full", n.space.State().Full)
	}
	w.leftBehind = behind
	if l.Local || time.Now().After(w.retryAt) {
		w.retryAt = time.Now().Add(spaceRetry)
		n.space.Retry()
	}
}

// reportSpace tells the leader about a disk that is or was low, and applies the verdict.
func (n *Node) reportSpace(w *spaceWatch, leader string) {
	report, policy := n.space.State().Report, n.config.DiskPolicy
	if report == (space.Report{}) && report == w.sent ||
		report.Full == w.sent.Full && time.Since(w.sentAt) < spaceReportInterval {
		return
	}
	ctx, cancel := context.WithTimeout(n.ctx, spaceReportTimeout)
	defer cancel()
	r, err := n.sendRequest(ctx, leader, request{Op: opReportSpace, extension: requestExtension{Space: report}})
	v := r.extension.Space
	if err != nil || v == nil {
		return
	}
	w.sent, w.sentAt = report, time.Now()
	v.Spare = v.Spare && !policy.NeedAll
	n.space.Decide(*v, n.snapshots.report().Bytes)
	if report.Refusing {
		n.missed.Store(r.AppliedIndex)
		policy.LeaderApplied(r.AppliedIndex)
	}
}

// spaceReply answers opReportSpace. It has no verdict until a new leader knows its followers.
func (n *Node) spaceReply(from string, report space.Report) (r reply) {
	if !n.isMember(from) {
		return r
	}
	n.spaces.Record(from, report)
	if l := n.Leadership(); l.Local && (!n.hasDiskPolicy() || n.spaceTerm.Load() == l.Term) {
		r.AppliedIndex = n.machine.applied.Load()
		r.extension.Space = &space.Verdict{Spare: n.isSpare(from), StateBytes: n.snapshots.report().Bytes}
	}
	return r
}

// isSpare reports whether this leader can do without a server.
func (n *Node) isSpare(server string) bool {
	if p := n.config.DiskPolicy; p != nil && p.NeedAll {
		return false
	}
	return !n.raft.isVoter(server) || n.spaces.Spare(server, n.Voters(), n.keepsUp)
}

// keepsUp reports whether a server has what this leader had committed a moment ago.
func (n *Node) keepsUp(server string) bool {
	since := time.Now().Add(-keepUpTimeouts*n.config.Timing.Heartbeat - n.transport.LargeEntryAllowance())
	return server == n.server || n.transport.Replicated(raft.ServerID(server), n.committed.Load(), since)
}

// lacksSpace reports whether this leader cannot count on a follower because of its disk space.
func (n *Node) lacksSpace(server string) bool {
	r := n.spaces.Report(server)
	return r.Refusing || r.Full && !n.keepsUp(server)
}

// awaitedDisk returns the node ID of a follower that needs disk space before this leader can commit,
// or "".
func (n *Node) awaitedDisk() (nodeID string) {
	if !n.isLeader() {
		return ""
	}
	for _, v := range n.Voters() {
		if n.lacksSpace(v) && v != n.server && n.transport.NeedsForCommit(raft.ServerID(v)) {
			return peer.NodeID(v)
		}
	}
	return ""
}

func (n *Node) logAwaitedDisk(w *spaceWatch) {
	follower := n.awaitedDisk()
	w.awaitedTicks++
	if follower == "" {
		w.awaitedTicks = 0
	} else if w.awaitedTicks == awaitedLogTicks {
		n.log.Error("the leader is waiting for a follower's disk space to form a majority, so consumers wait too; "+
			"free some space there, or bring back the missing nodes", "follower", follower)
	}
}

// checkLeaderSpace judges the leader's own disk, and transfers leadership if it is full and spare.
// After a failed transfer the leader is not spare, so that its alarm blocks publishers.
func (n *Node) checkLeaderSpace(w *spaceWatch, term uint64) {
	if w.term != term {
		w.term, w.elected, w.transferRetry = term, time.Now(), 0
	}
	if time.Since(w.elected) >= 2*spaceReportInterval { // the followers have had time to report
		n.spaceTerm.Store(term)
	}
	own := n.space.State().Report
	n.spaces.Record(n.server, own)
	if !own.Full {
		w.transferRetry = 0
	}
	spare := n.spaceTerm.Load() == term && n.isSpare(n.server)
	n.space.Decide(space.Verdict{Spare: spare && w.transferRetry == 0}, 0)
	if !spare || !own.Full || w.transferRetry > 0 && time.Now().Before(w.transferAt) {
		return
	}
	ctx, cancel := context.WithTimeout(WithTransferReason(n.ctx, "the disk is full"), fullTransferTimeout)
	defer cancel()
	err := n.config.DiskPolicy.HandOver(ctx)
	leads := n.isLeader()
	n.space.Decide(space.Verdict{Spare: err == nil || !leads}, 0)
	if leads { // also for a moment after a transfer that succeeds
		w.transferRetry = min(max(2*w.transferRetry, minTransferRetry), maxTransferRetry)
		w.transferAt = time.Now().Add(w.transferRetry)
	}
	if leads && err != nil {
		n.log.Warn("leader with a full disk failed to transfer leadership", "error", err)
	}
}
