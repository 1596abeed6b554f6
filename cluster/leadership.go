package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/internal/peer"
)

// leadershipTick is how often the term is polled. Raft sends no notification when a follower's term
// changes but its leader does not.
const leadershipTick = 50 * time.Millisecond

// Leadership identifies the leader and term that this node knows. The same node leading in a later
// term is a different leadership (rule 1).
type Leadership struct {
	Term   uint64
	Local  bool   // this node is the leader
	Server string // the leader's Raft server ID; "" if unknown
	Leader Member // the leader's addresses, if known
}

// Leadership returns the current leadership.
func (n *Node) Leadership() Leadership {
	n.leaderMu.Lock()
	l := n.leader
	n.leaderMu.Unlock()
	// The cached value may be stale. Never report this node as leader once Raft disagrees.
	if l.Local && (n.raft.State() != raft.Leader || n.raft.CurrentTerm() != l.Term) {
		n.notifyRaftChanged()
		l = Leadership{Term: l.Term}
	}
	if l.Server != "" {
		l.Leader = n.member(l.Server)
	}
	return l
}

// LeadershipChanged returns a channel that is closed when the term or the leader next changes.
func (n *Node) LeadershipChanged() <-chan struct{} {
	n.leaderMu.Lock()
	defer n.leaderMu.Unlock()
	return n.leaderChanged
}

// observeRaft is a Raft observer filter. It runs on Raft's goroutines and must not block.
func (n *Node) observeRaft(o *raft.Observation) bool {
	switch o.Data.(type) {
	case raft.RaftState, raft.LeaderObservation, raft.RequestVoteRequest, raft.PeerObservation:
		n.notifyRaftChanged()
	}
	return false
}

func (n *Node) notifyRaftChanged() {
	select {
	case n.raftChanged <- struct{}{}:
	default:
	}
}

// watchLeadership publishes leadership changes until the node closes. A leadership lost and
// regained between two polls has a higher term, so the change is not missed (rule 1).
func (n *Node) watchLeadership() {
	tick := time.NewTicker(leadershipTick)
	defer tick.Stop()
	leaderSeen := time.Now()
	backoff := electionBackoff{raft: n.raft.Raft, base: n.config.Timing.Election}
	for {
		now := n.raft.leadership()
		backoff.update(now)
		if now.Server != "" {
			leaderSeen = time.Now()
		}
		n.eligibility.Leaderless.Store(time.Since(leaderSeen) >= leaderlessTimeouts*n.config.Timing.Election)
		if now.Local && n.eligibility.Incomplete.Load() {
			n.yieldLeadership()
			now = Leadership{Term: now.Term} // clients must not see this node as the leader
		}
		n.publishLeadership(n.leadershipDuringStall(now))
		select {
		case <-n.raftChanged:
		case <-tick.C:
			n.maybeEndQuarantine()
			if n.empty.Load() && !n.isEmpty() {
				n.wakeMembership()
			}
		case <-n.ctx.Done():
			return
		}
	}
}

// leaderlessTimeouts is the number of election timeouts without a leader after which a node with
// missing messages may also run for election.
const leaderlessTimeouts = 4

// yieldLeadership starts a background leadership transfer, which first replicates this node's log
// to the successor. watchLeadership keeps calling it while this node leads with messages missing
// from its state.
func (n *Node) yieldLeadership() {
	if n.yielding.Swap(true) {
		return
	}
	n.spawn(func() {
		defer n.yielding.Store(false)
		ctx, cancel := context.WithTimeout(n.ctx, configChangeTimeout)
		defer cancel()
		if err := n.TransferLeadership(WithTransferReason(ctx, "messages are missing")); err != nil {
			n.log.Debug("leader with missing messages failed to transfer leadership", "error", err)
			select {
			// Wait before retrying: no follower has responded in this term yet, or none may lead.
			case <-time.After(n.config.Timing.Heartbeat):
			case <-n.ctx.Done():
			}
		}
	})
}

func (n *Node) publishLeadership(now Leadership) {
	n.leaderMu.Lock()
	before := n.leader
	if now == before {
		n.leaderMu.Unlock()
		return
	}
	n.leader = now
	close(n.leaderChanged)
	n.leaderChanged = make(chan struct{})
	n.leaderMu.Unlock()
	if now.Term != before.Term {
		n.elections.Add(1)
	}
	switch {
	case now.Local:
		n.log.Info("became leader", "term", now.Term)
	case before.Local:
		n.log.Warn("lost leadership", "term", now.Term,
			"reason", cmp.Or(n.reasons.leftBecause(before.Term), "lost contact with a majority"))
	case now.Server != "" && (now.Server != before.Server || now.Term != before.Term):
		n.log.Info("following a leader", "leader", peer.NodeID(now.Server), "term", now.Term)
	case now.Server == "" && before.Server != "":
		n.log.Info("no leader is known", "term", now.Term)
	}
	n.wakeMembership()
}

// LeaseValid reports whether this node is the leader and has heard from a majority within the lease
// timeout, measured by the monotonic clock (rule 10).
func (n *Node) LeaseValid() bool {
	if n.raft.State() != raft.Leader {
		return false
	}
	return n.hasMajority(n.raft.CurrentTerm(), time.Now().Add(-n.config.Timing.Lease))
}

// hasMajority reports whether a majority of the voters, counting this node, answered an RPC of the
// given term that was sent at or after since.
func (n *Node) hasMajority(term uint64, since time.Time) bool {
	voters, heard := 0, 0
	for _, s := range n.raft.servers() {
		if s.Suffrage != raft.Voter {
			continue
		}
		voters++
		if string(s.ID) == n.server || n.transport.Contacted(s.ID, term, since) {
			heard++
		}
	}
	return heard > voters/2
}

// VerifyLeader returns nil once a majority has confirmed, after the call began, that this node is
// still the leader. It counts only responses to RPCs sent after the call began. Raft's own check
// also counts delayed responses to earlier RPCs.
func (n *Node) VerifyLeader(ctx context.Context) error {
	for began := time.Now(); ; {
		// Raft's VerifyLeader sends heartbeats immediately.
		err := n.callRaft(ctx, func() raft.Future { return n.raft.VerifyLeader() })
		if errors.Is(err, raft.ErrNotLeader) || errors.Is(err, raft.ErrLeadershipLost) {
			return fmt.Errorf("%w (%v)", ErrNotWritten, err)
		}
		if err != nil || n.hasMajority(n.raft.CurrentTerm(), began) {
			return err
		}
	}
}

// callRaft runs call and waits for its future. It returns early if ctx ends or the node closes,
// which Raft's API does not support itself.
func (n *Node) callRaft(ctx context.Context, call func() raft.Future) error {
	n.calls.Add(1)
	// Check after incrementing: Close cancels n.ctx first and then waits for the counter.
	if n.ctx.Err() != nil {
		n.calls.Add(-1)
		return ErrClosed
	}
	done := make(chan error, 1)
	go func() {
		defer n.calls.Add(-1)
		future := call()
		resolveOnShutdown(future, n.raftStopped)
		done <- future.Error()
	}()
	select {
	case err := <-done:
		if errors.Is(err, raft.ErrRaftShutdown) {
			return ErrClosed
		}
		return err
	case <-ctx.Done():
		return ctx.Err()
	case <-n.ctx.Done():
		return ErrClosed
	}
}

// Barrier returns nil once this node has applied everything that was committed before the call. A
// follower asks the leader for its applied index first. This allows consistent reads on any node.
func (n *Node) Barrier(ctx context.Context) error {
	for {
		change := n.LeadershipChanged()
		l := n.Leadership()
		var index uint64
		var err error
		switch {
		case l.Local:
			index, err = n.readIndex(ctx)
		case l.Server != "":
			var r reply
			r, err = n.sendRequest(ctx, l.Server, request{Op: opReadIndex})
			index = r.Index
		default:
			err = ErrNoLeader
		}
		if err == nil {
			if n.machine.waitApplied(index, ctx.Done()) {
				return nil
			}
			return ctx.Err()
		}
		select { // retry: another leader may answer
		case <-change:
		case <-time.After(20 * time.Millisecond):
		case <-ctx.Done():
			return fmt.Errorf("%w (%w)", err, ctx.Err())
		case <-n.stopping:
			return ErrClosed
		}
	}
}

// readIndex returns the index of the last command that this leader has applied, after confirming
// that it is still the leader and has applied all entries of earlier terms. Every entry
// acknowledged before the call is at or below that index.
func (n *Node) readIndex(ctx context.Context) (uint64, error) {
	term := n.raft.CurrentTerm()
	if n.raft.State() != raft.Leader {
		return 0, ErrNotWritten
	}
	if n.barrierTerm.Load() != term {
		if err := n.callRaft(ctx, func() raft.Future { return n.raft.Barrier(0) }); err != nil {
			return 0, err
		}
		n.barrierTerm.Store(term)
	}
	index := n.machine.applied.Load()
	return index, n.VerifyLeader(ctx)
}

// TransferLeadership transfers leadership to the most up-to-date reachable voter. The caller should
// stop proposing first.
func (n *Node) TransferLeadership(ctx context.Context) error {
	var reachable []raft.ServerID
	absent := false
	term, since := n.raft.CurrentTerm(), time.Now().Add(-n.config.Timing.Heartbeat)
	for _, s := range n.Voters() {
		switch {
		case s == n.server:
		case n.transport.Contacted(raft.ServerID(s), term, since):
			reachable = append(reachable, raft.ServerID(s))
		default:
			absent = true
		}
	}
	if len(reachable) == 0 {
		return fmt.Errorf("transfer leadership: %w", errNoReachableVoter)
	}
	targets := n.withoutStalled(ctx, reachable)
	if len(targets) == 0 {
		return errors.New("transfer leadership: the disks of all other reachable voters are stalled")
	}
	absent, reachable = absent || len(targets) < len(reachable), targets
	slices.SortStableFunc(reachable, func(a, b raft.ServerID) int {
		return cmp.Compare(n.transport.FollowerLastIndex(b), n.transport.FollowerLastIndex(a))
	})
	var transfers []func() raft.Future
	if !absent {
		// With all voters reachable, let Raft choose the most up-to-date one first.
		transfers = append(transfers, n.raft.LeadershipTransfer)
	}
	for _, id := range reachable {
		transfers = append(transfers, func() raft.Future { return n.raft.LeadershipTransferToServer(id, raft.ServerAddress(id)) })
	}
	withdraw := n.reasons.stepDown(term, transferReason(ctx))
	var err error
	// A follower with missing messages refuses the transfer, so try each follower in turn.
	for _, transfer := range transfers {
		if err = n.tryTransfer(ctx, transfer); err == nil {
			return nil
		}
		if ctx.Err() != nil || !n.isLeader() {
			break
		}
	}
	if n.isLeader() {
		withdraw()
	}
	return fmt.Errorf("transfer leadership: %w", err)
}

// tryTransfer runs a leadership transfer, retrying while the previous one is still in progress.
// Raft resolves a transfer's future slightly before it accepts the next transfer.
func (n *Node) tryTransfer(ctx context.Context, call func() raft.Future) error {
	for {
		err := n.callRaft(ctx, call)
		if !errors.Is(err, raft.ErrLeadershipTransferInProgress) {
			return err
		}
		select {
		case <-time.After(time.Millisecond):
		case <-ctx.Done():
			return err
		}
	}
}

var errNoReachableVoter = errors.New("no other voter is reachable")

// Heard returns when this node, as leader, last sent an RPC that the given server answered. It
// returns the zero time if there was none.
func (n *Node) Heard(server string) time.Time { return n.transport.LastContact(raft.ServerID(server)) }
