package server

import "github.com/warrenmq/warren/broker/internal/internode/nodeinfo"

// replicationProblems reports the members that have refused this node's log, and slow nodes and links.
func (s *Server) replicationProblems() (list []nodeinfo.Problem) {
	for _, id := range s.node.ConflictingNodes() {
		list = append(list, nodeinfo.Problem{Critical: true, Node: id, Runbook: "a-node-has-entries-that-the-leader-lacks",
			Summary: "node " + id + " has stopped because it has committed entries that the running nodes lack",
			Advice: "each side may have the only copy of confirmed messages: keep the data directories of all nodes, " +
				"and save both sides with warren recover as the runbook describes"})
	}
	for id, summary := range s.node.SlowNodes {
		list = append(list, nodeinfo.Problem{Node: id, Summary: summary, Runbook: "slow-confirms",
			Advice: "check that node's network, disk and CPU"})
	}
	return list
}
