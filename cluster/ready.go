package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
)

// Ready returns nil if this node is a healthy voter that has applied everything confirmed before
// the call, so that it counts towards the majority when another node stops. Otherwise the error
// says what it is waiting for.
func (n *Node) Ready(ctx context.Context) error {
	if err := n.readyLocally(); err != nil || n.Leadership().Local {
		return err
	}
	// The commit index that a follower has heard can be stale, so ask the leader.
	if err := n.Barrier(ctx); err != nil {
		return fmt.Errorf("this node is still catching up, or cannot reach the leader: %w", err)
	}
	return n.readyLocally() // the handshake may have revealed an outdated data directory
}

func (n *Node) readyLocally() error {
	if err := n.advertiseErr(); err != nil {
		return err
	}
	switch quarantine, stall := n.quarantineReason(), n.disk.stall(); {
	case n.Err() != nil:
		return n.Err()
	case stall != "":
		return fmt.Errorf("this node's disk is stalled: %s; the node resumes when the disk does", stall)
	case n.Removed():
		return errors.New("this node was removed from the cluster or replaced: stop it, or move its data " +
			"directory aside and restart it to join as a new member")
	case n.Leadership().Server == "":
		return errors.New("no leader is known: wait for an election, or check that a majority of the nodes is running and reachable")
	case quarantine != "" && len(n.Voters()) != 1: // the only voter keeps serving
		return fmt.Errorf("this node is quarantined until it has recovered from the others: %s", quarantine)
	case n.installs.needed() > 0:
		return cmp.Or(n.installs.err(), errors.New("this node is waiting for the leader's snapshot"))
	case n.leftBehind():
		return errDiskFull
	case !n.CaughtUp():
		return errors.New("this node is still catching up with the leader's log")
	case !n.raft.isVoter(n.server):
		return errors.New("this node is still joining and does not vote yet")
	}
	return nil
}

// quarantineReason returns why this node cannot become leader, or "" if it can.
func (n *Node) quarantineReason() string {
	switch {
	case n.eligibility.Quarantined.Load():
		return cmp.Or(n.identity.Get().Quarantined, "its log may be incomplete")
	case n.eligibility.Incomplete.Load():
		return "messages are missing from its state"
	}
	return ""
}
