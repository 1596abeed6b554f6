package cluster

import (
	"fmt"
	"time"

	"github.com/warrenmq/warren/cluster/internal/committed"
	"github.com/warrenmq/warren/cluster/internal/peer"
)

// ErrConflictingHistory is wrapped by the error of a node that has stopped because the leader lacks
// entries that the node knows to be committed (rule 34). Starting it again does not help.
var ErrConflictingHistory = committed.ErrConflict

// loadCommitted reads the record of committed entries, after the stores have been opened.
func (n *Node) loadCommitted() error {
	last, err := n.stores.Log.LastIndex()
	if err != nil {
		return err
	}
	snapshot, err := n.stores.NewestSnapshotMeta()
	if err != nil {
		return err
	}
	record := committed.Load(n.config.Files, n.config.DataDir, n.ClusterID())
	record.Forget(max(last, snapshot.Index))
	record.Restored(snapshot.Term)
	n.machine.committed = record
	return nil
}

// stopForConflict fails the node once its refusal has had time to reach the leader, which reports it.
func (n *Node) stopForConflict(leader string, conflict error) {
	n.conflictOnce.Do(func() {
		n.spawn(func() {
			select {
			case <-time.After(n.config.Timing.Heartbeat):
			case <-n.ctx.Done():
			}
			n.fail(fmt.Errorf("cannot follow node %s: %w. A node was probably started from an old copy of its data, "+
				"so each of these two may have confirmed messages that the other lacks. %s is unchanged. Keep the data "+
				"directories of all nodes, and save both sides with 'warren recover' as the runbook describes under "+
				"'A node has entries that the leader lacks'", peer.NodeID(leader), conflict, n.config.DataDir))
		})
	})
}

// ConflictingNodes returns the IDs of the members that have refused this node as their leader, because
// it lacks their committed entries.
func (n *Node) ConflictingNodes() (nodeIDs []string) {
	for _, s := range n.raft.servers() {
		if n.transport.HasRefused(s.ID) {
			nodeIDs = append(nodeIDs, peer.NodeID(string(s.ID)))
		}
	}
	return nodeIDs
}
