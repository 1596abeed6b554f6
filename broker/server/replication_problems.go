package server

import (
	"strings"

	"github.com/warrenmq/warren/broker/internal/internode/nodeinfo"
)

// foreignNodes reports the nodes of other clusters to which the join lists lead.
func (s *Server) foreignNodes() []nodeinfo.Problem {
	ids := s.node.ForeignNodes()
	if len(ids) == 0 {
		return nil
	}
	return []nodeinfo.Problem{{Critical: true, Runbook: "a-listed-node-belongs-to-another-cluster",
		Summary: "listed nodes belong to another cluster: " + strings.Join(ids[:min(len(ids), maxForeignNodes)], ", "),
		Advice: "clusters never merge, so clients see different data on those nodes; correct --join, or save the " +
			"messages of one cluster and restart its nodes with empty data directories"}}
}

// maxForeignNodes limits the IDs in a problem, which must fit in the node's report.
const maxForeignNodes = 9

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
