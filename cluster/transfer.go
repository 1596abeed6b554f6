package cluster

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/internal/peer"
)

// TransferLeadership transfers leadership to the most up-to-date voter that reaches a majority
// without this node, if enough voters are running for that. The caller should stop proposing first.
func (n *Node) TransferLeadership(ctx context.Context) error {
	reachable := n.respondingVoters()
	if len(reachable) == 0 {
		return fmt.Errorf("transfer leadership: %w", errNoReachableVoter)
	}
	targets := reachable
	// The disk probes must not use up the caller's time.
	if deadline, ok := ctx.Deadline(); !ok || time.Until(deadline) > targetProbeWait {
		targets = n.withoutStalled(ctx, reachable)
	}
	if len(targets) == 0 {
		return errors.New("transfer leadership: the disks of all other reachable voters are stalled or full")
	}
	targets, err := n.rankSuccessors(ctx, targets)
	if err != nil {
		return fmt.Errorf("transfer leadership: %w", err)
	}
	return n.transferToAny(ctx, targets)
}

// respondingVoters returns the other voters that answer within the heartbeat timeout.
func (n *Node) respondingVoters() []raft.ServerID {
	var reachable []raft.ServerID
	term := n.raft.CurrentTerm()
	for _, s := range n.Voters() {
		if s != n.server && n.transport.Responds(raft.ServerID(s), term, n.config.Timing.Heartbeat) {
			reachable = append(reachable, raft.ServerID(s))
		}
	}
	return reachable
}

// transferToAny tries the given voters in order.
func (n *Node) transferToAny(ctx context.Context, targets []raft.ServerID) error {
	withdraw := n.reasons.stepDown(n.raft.CurrentTerm(), transferReason(ctx))
	var err error
	// A follower with missing messages refuses the transfer, so try each follower in turn.
	for _, id := range targets {
		if err = n.transferTo(ctx, id); err == nil {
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

// transferAttempts holds the latest transfer to each voter in one term. The zero value is ready.
type transferAttempts struct {
	mu     sync.Mutex
	term   uint64
	latest map[raft.ServerID]transferAttempt
}

type transferAttempt struct {
	began time.Time
	index uint64 // the end of the log at that time
}

// transferTo transfers leadership to one voter, unless replication to it has been stuck since the
// previous attempt.
//
// Raft asks the voter's replication goroutine to catch up through a channel with one slot, and a
// transfer that times out leaves its request there. The next transfer would block on that channel.
// Raft rejects all proposals meanwhile, and if the term ends first, in all later terms too.
func (n *Node) transferTo(ctx context.Context, id raft.ServerID) error {
	a := &n.transfers
	a.mu.Lock()
	if term := n.raft.CurrentTerm(); a.term != term {
		a.term, a.latest = term, map[raft.ServerID]transferAttempt{}
	}
	last, tried := a.latest[id]
	stuck := tried && !n.transport.Replicated(id, last.index, last.began)
	if !stuck {
		a.latest[id] = transferAttempt{time.Now(), n.raft.LastIndex()}
	}
	a.mu.Unlock()
	defer n.transport.SuspendPacing()()
	if stuck {
		return fmt.Errorf("node %s has not caught up since the previous attempt", peer.NodeID(string(id)))
	}
	return n.tryTransfer(ctx, func() raft.Future { return n.raft.LeadershipTransferToServer(id, raft.ServerAddress(id)) })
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

// transferRoundTrips is the most round trips that a step of a transfer takes: a probe and a new
// connection of three each with TLS, the request, and one for jitter.
const transferRoundTrips = 8

// transferAllowance returns the time that a transfer needs on top of the election timeout, which
// Raft also uses as the limit for each step of a transfer.
func (n *Node) transferAllowance(term uint64) time.Duration {
	roundTrip := min(n.transport.RoundTrip(term), n.config.Timing.Heartbeat)
	return (transferRoundTrips * roundTrip).Truncate(leadershipTick)
}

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
