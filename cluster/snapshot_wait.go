package cluster

import "context"

// AwaitedSnapshot returns the ID of a node that must finish installing a snapshot before the leader
// can commit. A follower asks the leader. The result is "" if there is no such node, or if the
// leader is unknown, does not answer or runs a release that cannot tell.
func (n *Node) AwaitedSnapshot(ctx context.Context) (nodeID string) {
	l := n.Leadership()
	if l.Local || l.Server == "" {
		return n.transport.AwaitedSnapshot()
	}
	r, err := n.sendRequest(ctx, l.Server, request{Op: opStatus})
	if err != nil {
		return ""
	}
	return r.extension.AwaitedSnapshot
}

// AwaitedFollowers returns the IDs of a node that must install a snapshot, and of one that needs disk
// space, before this leader can commit. Each is "" if there is none or this node does not lead. It
// does not block.
func (n *Node) AwaitedFollowers() (snapshot, disk string) {
	return n.transport.AwaitedSnapshot(), n.awaitedDisk()
}
