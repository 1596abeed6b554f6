package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/internal/peer"
)

// successorCheckTimeout limits how long HandOverTo waits for the candidates' reports, beyond the
// time for their round trips.
const successorCheckTimeout = 2 * time.Second

// HandOverTo transfers leadership to the voter with the given node ID, or to the most up-to-date
// eligible voter if nodeID is "", and returns the new leadership. It changes nothing if nodeID is
// this node, and fails with ErrNotWritten on a follower.
//
// It calls pause, which must stop proposals, only after it has found a voter that can lead, and
// calls resume when the transfer has ended.
func (n *Node) HandOverTo(ctx context.Context, nodeID string, pause func() (resume func())) (Leadership, error) {
	before := n.Leadership()
	switch {
	case !before.Local:
		return Leadership{}, ErrNotWritten
	case nodeID == before.Leader.NodeID:
		return before, nil
	case n.handingOver.Swap(true):
		return Leadership{}, errors.New("another leadership transfer is in progress; try again")
	}
	defer n.handingOver.Store(false)
	candidates, err := n.candidates(nodeID)
	if err != nil {
		return Leadership{}, err
	}
	targets, err := n.ableToLead(ctx, before.Term, candidates)
	if err == nil && nodeID == "" { // a named node may need this one for its majority
		targets, err = n.rankSuccessors(ctx, targets)
	}
	if err != nil {
		return Leadership{}, err
	}
	resume := pause()
	err = n.transferToAny(ctx, targets)
	resume()
	if err != nil && n.isLeader() {
		return Leadership{}, err
	}
	after, err := n.awaitLeaderAfter(ctx, before.Term)
	if err == nil && (after.Local || nodeID != "" && after.Leader.NodeID != nodeID) {
		err = fmt.Errorf("the transfer started an election, but node %s won it; try again", after.Leader.NodeID)
	}
	return after, err
}

// candidates returns the other voters with the given node ID, or all of them if it is "".
func (n *Node) candidates(nodeID string) ([]string, error) {
	var servers, known []string
	for _, m := range n.Members() {
		known = append(known, m.NodeID)
		if m.Voter && m.Server != n.server && (nodeID == "" || m.NodeID == nodeID) {
			servers = append(servers, m.Server)
		}
	}
	switch {
	case len(servers) > 0:
		return servers, nil
	case nodeID == "":
		return nil, errors.New("this node is the only voter, so no other node can lead")
	case slices.Contains(known, nodeID):
		return nil, fmt.Errorf("node %s is not a voter yet: wait until it has caught up", nodeID)
	}
	return nil, fmt.Errorf("no member has the node ID %.80q; the members are %s", nodeID, strings.Join(known, ", "))
}

// ableToLead returns those of the servers that can lead now. If none can, the error says why not.
func (n *Node) ableToLead(ctx context.Context, term uint64, servers []string) (able []raft.ServerID, _ error) {
	ctx, cancel := context.WithTimeout(ctx, successorCheckTimeout+n.transferAllowance(term))
	defer cancel()
	var obstacles, reachable []string
	refuse := func(server, obstacle string) {
		obstacles = append(obstacles, "node "+peer.NodeID(server)+" "+obstacle)
	}
	for _, s := range servers {
		if n.transport.Responds(raft.ServerID(s), term, stepDownTimeouts*n.config.Timing.Heartbeat) {
			reachable = append(reachable, s)
		} else {
			refuse(s, "is unreachable")
		}
	}
	probes := n.probeDisks(ctx, reachable)
	for range reachable {
		switch p := <-probes; {
		case p.Quarantined != "":
			refuse(p.server, "is quarantined until it has caught up: "+p.Quarantined)
		case p.extension.Incomplete:
			refuse(p.server, "is missing messages until its repair has finished")
		case p.extension.DiskStall != "":
			refuse(p.server, "has a stalled disk")
		case p.extension.LeftBehind, p.extension.DiskFull && !n.space.State().Full:
			refuse(p.server, "has a full disk")
		case p.err != nil:
			refuse(p.server, fmt.Sprintf("is unreachable or cannot write to its disk (%v)", p.err))
		default:
			able = append(able, raft.ServerID(p.server))
		}
	}
	if len(able) == 0 {
		slices.Sort(obstacles)
		return nil, errors.New(strings.Join(obstacles, "; "))
	}
	return able, nil
}

// awaitLeaderAfter waits until this node knows the leader of a later term than the given one.
func (n *Node) awaitLeaderAfter(ctx context.Context, term uint64) (Leadership, error) {
	for {
		changed := n.LeadershipChanged()
		if l := n.Leadership(); l.Term > term && l.Server != "" {
			return l, nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return Leadership{}, fmt.Errorf("this node has stepped down, but %w yet: %w", ErrNoLeader, ctx.Err())
		case <-n.stopping:
			return Leadership{}, ErrClosed
		}
	}
}
