package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"
)

// LeaseValid reports whether this node is the leader and has heard from a majority within the lease
// timeout, measured by the monotonic clock (rule 10). Resigning ends the lease, because the
// successor does not wait for it.
func (n *Node) LeaseValid() bool {
	term := n.raft.CurrentTerm()
	if n.raft.State() != raft.Leader || n.transport.Disk.HasResigned(term) {
		return false
	}
	return n.hasMajority(term, time.Now().Add(-n.config.Timing.Lease))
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

// NotifyCommit makes a follower learn soon that the entry with the given index and term is committed.
// It does not block.
func (n *Node) NotifyCommit(server string, index, term uint64) {
	n.transport.NotifyCommit(raft.ServerID(server), index, term)
}

// Heard returns when this node, as leader, last sent an RPC that the given server answered. It
// returns the zero time if there was none.
func (n *Node) Heard(server string) time.Time { return n.transport.LastContact(raft.ServerID(server)) }
