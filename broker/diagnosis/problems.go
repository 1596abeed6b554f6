package diagnosis

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/httpapi"
	"github.com/warrenmq/warren/protocol/native"
)

// Problems returns what Check does not pass, and what only a comparison of the members reveals.
// Critical problems come first, and nodes with the same problem share an entry. notReady is the
// error of the reporting node's readiness check, which is listed if nothing else explains it.
func (c Cluster) Problems(now time.Time, notReady error) []httpapi.Problem {
	list := []httpapi.Problem{}
	for _, r := range c.Check(now) {
		if r.Check != reported && r.Check != cpu && r.Check != Fsync && (r.Status == Warn || r.Status == Fail) {
			list = merge(list, c.problem(r))
		}
	}
	list = append(list, c.delayProblems()...)
	for _, d := range c.Diagnostics {
		for _, p := range d.Problems {
			p.Nodes = slices.Clone(p.Nodes)
			if len(p.Nodes) == 0 {
				p.Nodes = []string{d.NodeID}
			}
			list = merge(list, p)
		}
	}
	s := &c.Status
	if notReady != nil && s.Trouble(c.member(s.NodeID)) == "" {
		list = append(list, httpapi.Problem{Severity: httpapi.Warning, Summary: "node " + s.NodeID + " is not ready",
			Advice: notReady.Error(), Nodes: []string{s.NodeID}, Runbook: "a-node-is-not-ready"})
	}
	list = append(append(list, c.differingStates()...), c.differingVersions()...)
	slices.SortStableFunc(list, func(a, b httpapi.Problem) int { return rank(a) - rank(b) })
	return list
}

func rank(p httpapi.Problem) int {
	if p.Severity == httpapi.Critical {
		return 0
	}
	return 1
}

// merge adds p to list, or its nodes to an entry with the same texts.
func merge(list []httpapi.Problem, p httpapi.Problem) []httpapi.Problem {
	i := slices.IndexFunc(list, func(q httpapi.Problem) bool { return q.Summary == p.Summary && q.Advice == p.Advice })
	if i < 0 {
		return append(list, p)
	}
	list[i].Nodes = append(list[i].Nodes, p.Nodes...)
	return list
}

// member returns the status of a node, which is zero if the node is not a member.
func (c Cluster) member(id string) native.MemberStatus {
	if i := slices.IndexFunc(c.Status.Members, func(m native.MemberStatus) bool { return m.ID == id }); i >= 0 {
		return c.Status.Members[i]
	}
	return native.MemberStatus{}
}

// problem rewords a result that is not OK, so that it makes sense outside a table of checks.
func (c Cluster) problem(r Result) httpapi.Problem {
	p := httpapi.Problem{Severity: httpapi.Warning, Summary: r.Check + ": " + r.Detail, Advice: r.Remedy, Nodes: []string{}}
	if r.Status == Fail {
		p.Severity = httpapi.Critical
	}
	if r.Node != "" {
		p.Nodes = append(p.Nodes, r.Node)
	}
	switch {
	case r.Check == Peers && r.Node == "":
		p.Summary, p.Runbook = "node "+r.Detail, "no-leader"
	case r.Check == Peers:
		m := c.member(r.Node)
		p.Summary, p.Runbook = "node "+r.Node+" "+r.Detail, runbookEntry(m)
		if m.Alarm != "" && m.DiskStall == "" { // the detail is the alarm's reason and its remedy
			p.Summary, p.Advice = fmt.Sprintf("publishing is blocked: node %s is %s", r.Node, m.Short), r.Detail
		}
	case r.Check == DiskSpace:
		p.Runbook = "disk-alarm"
		if m := c.member(r.Node); m.LeftBehind() && m.DiskStall == "" {
			p.Summary = "redundancy is reduced: node " + r.Node + " " + r.Detail
		}
	}
	return p
}

// runbookEntry returns the anchor for the condition that ClusterStatus.Trouble reports for m.
func runbookEntry(m native.MemberStatus) string {
	switch {
	case m.DiskStall != "":
		return "a-disk-is-stalled"
	case m.Alarm != "":
		return "alarms"
	case m.Quarantine != "":
		return "a-node-is-quarantined"
	case m.StorageProblem != "":
		return "snapshots-fail"
	}
	return "a-node-is-not-ready"
}

// differingStates compares the state hashes of members that have applied the same entry. Under load
// that is rare, and only the leader's periodic audit finds a difference.
func (c Cluster) differingStates() []httpapi.Problem {
	var nodes []string
	for _, m := range c.Status.Members {
		if m.StateHashIndex != 0 && slices.ContainsFunc(c.Status.Members, func(o native.MemberStatus) bool {
			return o.StateHashIndex == m.StateHashIndex && o.StateHash != m.StateHash
		}) {
			nodes = append(nodes, m.ID)
		}
	}
	if nodes == nil {
		return nil
	}
	return []httpapi.Problem{{Severity: httpapi.Critical, Summary: "nodes have different states after the same log entry",
		Advice: "keep the nodes' logs and report it; a node that differs from the majority repairs itself",
		Nodes:  nodes, Runbook: "states-differ"}}
}

func (c Cluster) differingVersions() []httpapi.Problem {
	nodes := map[string][]string{}
	for _, m := range c.Status.Members {
		if m.State != native.StateUnreachable && m.Version != "" {
			nodes[m.Version] = append(nodes[m.Version], m.ID)
		}
	}
	if len(nodes) < 2 {
		return nil
	}
	var parts []string
	for _, version := range slices.Sorted(maps.Keys(nodes)) {
		parts = append(parts, version+" on "+strings.Join(nodes[version], ", "))
	}
	return []httpapi.Problem{{Severity: httpapi.Warning, Summary: "nodes run different versions: " + strings.Join(parts, "; "),
		Advice: "finish the rolling upgrade, one node at a time", Nodes: []string{}}}
}
