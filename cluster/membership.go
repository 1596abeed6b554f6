package cluster

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/internal/peer"
)

const (
	membershipTick      = 250 * time.Millisecond
	configChangeTimeout = 5 * time.Second // for one Raft configuration change
	probeTimeout        = time.Second
)

// statusProbe is a status request to a joining node. It runs in the background, so that an
// unreachable node does not delay the membership loop.
type statusProbe struct {
	began     time.Time
	committed uint64     // the commit index when the probe started
	reply     chan reply // capacity 1; closed when the probe ends
}

// wakeMembership triggers another pass of the membership loop.
func (n *Node) wakeMembership() {
	select {
	case n.membershipChanged <- struct{}{}:
	default:
	}
}

// runMembership is the membership loop. It copies gossip into the address book, advertises this
// node's metadata, bootstraps the cluster and, on the leader, adds new members.
func (n *Node) runMembership() {
	tick := time.NewTicker(membershipTick)
	defer tick.Stop()
	changed := n.discovery.Changed()
	advertised, foreign, former := n.self(), "", ""
	committed := uint64(0)
	for {
		n.bootstrap.unanswered = n.unansweredPeers() // first, so that the book has every node that answered
		n.book.SetAlive(n.discovery.Members())
		if now := n.self(); now != advertised {
			if err := n.discovery.Update(now); err != nil {
				n.log.Debug("failed to update gossip metadata", "error", err)
			} else {
				advertised = now
			}
		}
		if n.empty.Load() {
			if err := n.bootstrap.maybeBootstrap(); err != nil {
				n.log.Error("failed to bootstrap the cluster", "error", err)
			}
			n.bootstrap.logWaiting()
		}
		n.recordMajorityOfList()
		n.probeSuccessors()
		foreign, former = n.logForeignNodes(foreign), n.logFormerMembers(former)
		n.committed.Store(committed) // store the previous pass's commit index, which a slow follower can reach
		committed = n.transport.LeaderCommit()
		if n.Leadership().Local {
			committed = n.raft.CommitIndex()
			n.addMembers()
		}
		select {
		case _, open := <-changed:
			if !open {
				changed = nil
			}
		case <-n.membershipChanged:
		case <-tick.C:
		case <-n.ctx.Done():
			return
		}
	}
}

// ForeignNodes returns the IDs of the gossip peers that belong to another cluster. They appear when
// nodes are first started standalone and later pointed at each other: each remains its own cluster
// and serves clients.
func (n *Node) ForeignNodes() []string {
	mine := n.ClusterID()
	var nodeIDs []string
	for _, m := range n.book.Alive() {
		related := peer.Supersedes(mine, m.ClusterID) || peer.Supersedes(m.ClusterID, mine)
		if mine != "" && m.ClusterID != "" && m.ClusterID != mine && !related {
			nodeIDs = append(nodeIDs, m.NodeID)
		}
	}
	return nodeIDs
}

// logForeignNodes logs ForeignNodes if they differ from previous, and returns the current list.
func (n *Node) logForeignNodes(previous string) string {
	now := strings.Join(n.ForeignNodes(), " ")
	if now != previous && now != "" {
		n.log.Warn("found nodes of another cluster, and clusters never merge; to add such a node to this "+
			"cluster, start it with an empty data directory",
			"nodes", now, "cluster", n.ClusterID())
	}
	return now
}

// addMembers advances each joining node by one step. A new node is added as a non-voter; once it
// has caught up, the server it replaces (if any) is removed and it becomes a voter.
func (n *Node) addMembers() {
	// Discard old probes, because the node may have changed since it answered.
	maps.DeleteFunc(n.probes, func(_ string, probe *statusProbe) bool { return time.Since(probe.began) > 2*probeTimeout })
	present := n.book.Alive()
	mayGrow := !n.IsMinorityOfList() || n.config.nodeList().MayGrow(n.ClusterID(), present)
	for _, m := range present {
		if n.ctx.Err() != nil {
			return
		}
		switch server := n.raft.find(m.Server); {
		case m.Server == n.server:
		case server == nil:
			if mayGrow && n.wantsToJoin(m) {
				// Remove earlier non-voters with this node ID. A node that repeatedly loses its
				// data before its promotion would otherwise leave a member behind each time.
				n.removeReplaced(m, raft.Nonvoter)
				n.log.Info("adding a new node as a non-voter", "node", m.NodeID, "raft", m.Raft)
				n.changeConfiguration("add "+m.NodeID+" as a non-voter", func() raft.Future {
					return n.raft.AddNonvoter(raft.ServerID(m.Server), raft.ServerAddress(m.Server),
						0, configChangeTimeout)
				})
			}
		case server.Suffrage == raft.Nonvoter:
			n.promote(m)
		}
	}
}

// pollStatus starts a status probe of the server unless one exists, without blocking. If the probe
// has been answered, it returns the reply, the commit index at the probe's start, and true.
func (n *Node) pollStatus(server string) (r reply, committed uint64, ok bool) {
	probe := n.probes[server]
	if probe == nil {
		probe = n.startProbe(server)
	}
	select {
	case r, ok = <-probe.reply:
		delete(n.probes, server)
	default:
	}
	return r, probe.committed, ok
}

func (n *Node) startProbe(server string) *statusProbe {
	probe := &statusProbe{began: time.Now(), committed: n.committed.Load(), reply: make(chan reply, 1)}
	n.probes[server] = probe
	n.spawn(func() {
		defer close(probe.reply)
		ctx, cancel := context.WithTimeout(n.ctx, probeTimeout)
		defer cancel()
		if r, err := n.sendRequest(ctx, server, request{Op: opStatus}); err == nil {
			probe.reply <- r
		}
	})
	return probe
}

// wantsToJoin reports whether a node that gossip lists as having no Raft state confirms that in a
// status request. The request's handshake also makes the node adopt this cluster's ID. A removed
// node still has Raft state, so it never rejoins by itself.
//
// A majority must have answered since the request began. A leader that has just lost its majority
// would otherwise replicate to the node without being able to commit its membership, and no later
// leader would add a node that has Raft state.
func (n *Node) wantsToJoin(m peer.Member) bool {
	mine := n.ClusterID()
	if !m.Empty || m.ClusterID != "" && m.ClusterID != mine && !peer.Supersedes(mine, m.ClusterID) {
		return false
	}
	probe := n.probes[m.Server]
	if probe == nil {
		n.startProbe(m.Server)
		return false
	}
	if !n.hasMajority(n.raft.CurrentTerm(), probe.began) {
		return false
	}
	r, _, ok := n.pollStatus(m.Server)
	return ok && r.Member.Empty
}

// promote makes a non-voter a voter once it has caught up (see CaughtUp), which Raft's AddVoter
// does not wait for. The old server with the same node ID is removed first, so that the quorum size
// never grows during a replacement.
func (n *Node) promote(m peer.Member) {
	r, committed, ok := n.pollStatus(m.Server)
	if !ok || committed == 0 || r.LastIndex < committed || r.CommitIndex+1024 < committed || r.Quarantined != "" {
		return
	}
	if !n.removeReplaced(m, raft.Voter, raft.Nonvoter) || !n.removePredecessor(m) {
		return
	}
	if n.changeConfiguration("promote "+m.NodeID+" to voter", func() raft.Future {
		return n.raft.AddVoter(raft.ServerID(m.Server), raft.ServerAddress(m.Server), 0, configChangeTimeout)
	}) {
		n.log.Info("promoted a caught-up node to voter", "node", m.NodeID)
	}
}

// removeReplaced removes the other servers that have m's node ID and one of the given suffrages. It
// returns false if one of them is still running or cannot be removed.
func (n *Node) removeReplaced(m peer.Member, suffrages ...raft.ServerSuffrage) bool {
	for _, s := range n.raft.servers() {
		if string(s.ID) == m.Server || peer.NodeID(string(s.ID)) != m.NodeID || !slices.Contains(suffrages, s.Suffrage) {
			continue
		}
		if string(s.ID) == n.server || n.book.IsAlive(string(s.ID)) && n.isReachable(n.ctx, string(s.ID)) {
			n.duplicateIDLog.Warn(n.log, "a second node was started with a node ID that is in use; stop it, remove it with "+
				"warren cluster remove, and restart it with a different --node-id and an empty data "+
				"directory", "node", m.NodeID, "second", m.Raft)
			return false
		}
		n.log.Info("removing a replaced server", "node", m.NodeID, "server", s.ID)
		if !n.changeConfiguration("remove the replaced server of "+m.NodeID, func() raft.Future { return n.raft.RemoveServer(s.ID, 0, configChangeTimeout) }) {
			return false
		}
	}
	return true
}

// removePredecessor removes the stopped member whose place in Config.ListedAs m takes, if there is one.
func (n *Node) removePredecessor(m peer.Member) bool {
	var members []peer.Member
	for _, member := range n.Members() {
		members = append(members, importMember(member))
	}
	server := n.config.nodeList().Predecessor(m, members)
	if server == "" || server == n.server || n.isReachable(n.ctx, server) {
		return true
	}
	n.log.Info("removing a replaced server", "node", m.NodeID, "server", server)
	return n.changeConfiguration("remove the replaced server of "+m.NodeID, func() raft.Future {
		return n.raft.RemoveServer(raft.ServerID(server), 0, configChangeTimeout)
	})
}

// changeConfiguration runs a Raft configuration change and reports whether it succeeded. The
// argument what describes the change in the warning that is logged on failure.
func (n *Node) changeConfiguration(what string, call func() raft.Future) bool {
	ctx, cancel := context.WithTimeout(n.ctx, configChangeTimeout)
	defer cancel()
	if err := n.callRaft(ctx, call); err != nil {
		n.log.Warn("failed to "+what, "error", err)
		return false
	}
	return true
}

// Remove removes the member with the given node ID from the cluster. It works only on the leader.
func (n *Node) Remove(ctx context.Context, nodeID string) error {
	if !n.Leadership().Local {
		return fmt.Errorf("remove %s: %w", nodeID, ErrNotWritten)
	}
	servers := n.serversToRemove(ctx, nodeID)
	for _, s := range servers {
		if string(s.ID) == n.server {
			return fmt.Errorf("remove %s: the node is the leader; stop or restart it, then remove it once another node leads",
				nodeID)
		}
		if err := n.removeServer(ctx, s); err != nil {
			return err
		}
	}
	if len(servers) == 0 {
		return fmt.Errorf("remove %s: no such member", nodeID)
	}
	return nil
}

// removeServer returns once the removal of another server is committed.
func (n *Node) removeServer(ctx context.Context, s raft.Server) error {
	nodeID := peer.NodeID(string(s.ID))
	if s.Suffrage == raft.Voter && !n.hasQuorumWithout(ctx, s.ID) {
		return fmt.Errorf("remove %s: too few of the remaining nodes are reachable to form a majority without "+
			"it; restart the unreachable nodes or remove them first, and free space on full disks", nodeID)
	}
	if err := n.callRaft(ctx, func() raft.Future { return n.raft.RemoveServer(s.ID, 0, configChangeTimeout) }); err != nil {
		return fmt.Errorf("remove %s: %w", nodeID, err)
	}
	n.log.Warn("removed a node from the cluster on request", "node", nodeID, "server", s.ID)
	return nil
}

// serversToRemove returns the servers to remove for a node ID. If several servers share the ID, it
// leaves out a running voter and returns the others.
func (n *Node) serversToRemove(ctx context.Context, nodeID string) []raft.Server {
	var all, others []raft.Server
	for _, s := range n.raft.servers() {
		if peer.NodeID(string(s.ID)) != nodeID {
			continue
		}
		all = append(all, s)
		if s.Suffrage != raft.Voter || string(s.ID) != n.server && !n.book.IsAlive(string(s.ID)) &&
			!n.isReachable(ctx, string(s.ID)) {
			others = append(others, s)
		}
	}
	if len(others) > 0 {
		return others
	}
	return all
}

// isReachable reports whether a server answers a status request within one second.
func (n *Node) isReachable(ctx context.Context, server string) bool {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	_, err := n.sendRequest(ctx, server, request{Op: opStatus})
	return err == nil
}

// hasQuorumWithout reports whether a majority of the voters other than server responds within two
// heartbeat timeouts. Raft switches to a new configuration immediately, so without such a majority
// it could neither commit the removal nor undo it.
func (n *Node) hasQuorumWithout(ctx context.Context, server raft.ServerID) bool {
	began := time.Now()
	ctx, cancel := context.WithTimeout(ctx, 2*n.config.Timing.Heartbeat)
	defer cancel()
	tick := time.NewTicker(n.config.Timing.Heartbeat / 20)
	defer tick.Stop()
	for {
		voters, reachable := 0, 0
		term := n.raft.CurrentTerm()
		for _, s := range n.raft.servers() {
			if s.Suffrage != raft.Voter || s.ID == server {
				continue
			}
			voters++
			if string(s.ID) == n.server || n.transport.Contacted(s.ID, term, began) && !n.lacksSpace(string(s.ID)) {
				reachable++
			}
		}
		if reachable > voters/2 {
			return true
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return false
		}
	}
}
