package cluster

// KeepsSnapshotWithoutLog reports whether the node has a snapshot from which its log does not continue.
func (n *Node) KeepsSnapshotWithoutLog() bool {
	first, _ := n.stores.FirstIndex()
	list, _ := n.stores.Snapshots.List()
	return len(list) > 0 && list[len(list)-1].Index+1 < first
}
