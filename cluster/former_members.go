package cluster

import (
	"strings"

	"github.com/warrenmq/warren/cluster/internal/peer"
)

// formerMemberReason begins the quarantine reason of a node whose cluster was recovered without it.
// native.ClusterStatus.Advice recognizes it.
const formerMemberReason = "it is a former member: the cluster was recovered as "

// isSuperseded reports whether this node knows that its cluster was recovered without it.
func (n *Node) isSuperseded() bool { return n.identity.Get().SupersededBy != "" }

// probeSuccessors contacts the nodes whose cluster, according to gossip, has superseded this
// node's. Their handshake confirms it, with TLS if that is on. Only the membership loop calls it.
func (n *Node) probeSuccessors() {
	if n.isEmpty() || n.isSuperseded() {
		return
	}
	mine := n.ClusterID()
	for _, m := range n.book.Alive() {
		if peer.Supersedes(m.ClusterID, mine) {
			n.pollStatus(m.Server)
		}
	}
}

// recordSuccessor durably marks this node as a former member, and retires it. The quarantine keeps
// it out of elections from the next start on, also under an earlier release.
func (n *Node) recordSuccessor(successor string) {
	if n.isEmpty() || n.isSuperseded() {
		return
	}
	n.eligibility.Quarantined.Store(true)
	first := false
	err := n.identity.Update(func(v *peer.Record) {
		first = v.SupersededBy == ""
		v.SupersededBy, v.Quarantined = successor, formerMemberReason+successor
	})
	if err != nil {
		n.fail(err)
	} else if first {
		n.spawn(n.retire)
	}
}

// retire stops Raft on a former member. A quarantine is not enough: it would end once the node has
// caught up with another former member, and a sole voter would keep leading. The node still reports
// its status, and tells other former members about the recovery.
func (n *Node) retire() {
	n.log.Error("this node is a former member of a cluster that was recovered without it, and is idle; "+
		"move its data directory aside and restart it to join as a new member",
		"cluster", n.ClusterID(), "recovered_as", n.identity.Get().SupersededBy)
	n.reasons.stepDown(n.raft.CurrentTerm(), "the cluster was recovered without this node")
	_ = n.raft.Shutdown().Error() // reports no error
	n.notifyRaftChanged()
}

// logFormerMembers warns about gossip peers that still have data of the cluster from which this one
// was recovered. It logs only if their node IDs differ from previous, and returns the current list.
func (n *Node) logFormerMembers(previous string) string {
	mine := n.ClusterID()
	var nodeIDs []string
	for _, m := range n.book.Alive() {
		if !m.Empty && peer.Supersedes(mine, m.ClusterID) {
			nodeIDs = append(nodeIDs, m.NodeID)
		}
	}
	now := strings.Join(nodeIDs, " ")
	if now != previous && now != "" {
		n.log.Warn("found former members with data from before the recovery, which cannot rejoin; move their "+
			"data directories aside and restart them", "nodes", now, "cluster", mine)
	}
	return now
}
