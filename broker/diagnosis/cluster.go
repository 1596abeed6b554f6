package diagnosis

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/httpapi"
	"github.com/warrenmq/warren/protocol/native"
)

// reported is the check that repeats the problems in a node's Diagnostics.
const reported = "workload"

// Cluster is what one running node reports about itself and the other members.
type Cluster struct {
	Status      native.ClusterStatus
	Diagnostics []httpapi.Diagnostics
	// DiagnosticsErr tells why there are no Diagnostics.
	DiagnosticsErr error
}

// Check judges the cluster, and then each member by its own figures.
func (c Cluster) Check(now time.Time) []Result {
	results, members := []Result{c.judgeLeader()}, c.Status.Members
	if c.DiagnosticsErr != nil {
		results = append(results, Skip(c.DiagnosticsErr.Error(), Fsync, FileLimit, Clock, Certificates)...)
	}
	if len(members) == 0 { // the node has not joined a cluster, but has figures
		return append(results, onNode(c.Status.NodeID, c.judgeFigures(c.Status.NodeID, now))...)
	}
	for _, m := range members {
		own := []Result{c.judgeMember(m)}
		if m.State != native.StateUnreachable {
			own = append(own, c.judgeFigures(m.ID, now)...)
			if !strings.Contains(m.Short, "disk") || m.DiskStall != "" { // otherwise judgeMember reports it
				own = append(own, judgeMemberDisk(m))
			}
			own = append(own, JudgeExposure(m.Warning, c.openByDefault(m.ID)))
		}
		results = append(results, onNode(m.ID, own)...)
	}
	return results
}

// openByDefault returns what a member's figures say about its ports.
func (c Cluster) openByDefault(id string) string {
	for _, d := range c.Diagnostics {
		if d.NodeID == id {
			return d.OpenByDefault
		}
	}
	return "none that the node warns of"
}

func onNode(id string, results []Result) []Result {
	for i := range results {
		results[i].Node = id
	}
	return results
}

func (c Cluster) judgeLeader() Result {
	s := &c.Status
	if s.Leader == "" {
		return Found(Peers, "%s knows no leader", s.NodeID).As(Fail, s.Advice())
	}
	return Found(Peers, "%s leads a cluster of %d in term %d", s.Leader, len(s.Members), s.Term)
}

func (c Cluster) judgeMember(m native.MemberStatus) Result {
	switch trouble := c.Status.Trouble(m); {
	case m.State == native.StateUnreachable:
		remedy := "start the node; if it is running, read its log, and check that " + c.Status.NodeID +
			" can reach the Raft and gossip addresses that it advertises"
		if c.Status.Leader != "" { // only a leader can remove a member
			remedy += "; if it is gone for good, run warren cluster remove " + m.ID
		}
		return Found(Peers, "%s at %s", trouble, cmp.Or(m.Raft, "an unknown address")).As(Fail, remedy)
	case m.LeftBehind() && m.DiskStall == "":
		return Found(DiskSpace, "%s", trouble).As(Fail, "publishing continues with reduced redundancy; free some "+
			"space or enlarge the disk, and keep the other nodes running until this one has caught up")
	case m.Alarm != "":
		return Found(Peers, "%s", trouble).As(Fail,
			"publishing is blocked; consume messages, lower the retention of streams, remove other files from a full disk, "+
				"or give the node more memory or disk")
	case trouble != "":
		return Found(Peers, "%s", trouble).As(Warn, "keep the other nodes running until it has recovered; see its log")
	}
	if strings.HasSuffix(m.Raft, ":0") {
		return Found(Peers, "%s, without ports for other nodes", m.State)
	}
	return Found(Peers, "%s at %s with a lag of %d", m.State, m.Raft, c.Status.Lag(m))
}

func judgeMemberDisk(m native.MemberStatus) Result {
	if m.DiskFree == 0 && m.Alarm == "" {
		return Skip("the node has not measured it", DiskSpace)[0]
	}
	return JudgeDiskSpace(m.DiskFree, m.MinDiskFree)
}

func (c Cluster) judgeFigures(id string, now time.Time) []Result {
	i := slices.IndexFunc(c.Diagnostics, func(d httpapi.Diagnostics) bool { return d.NodeID == id })
	switch {
	case c.DiagnosticsErr != nil:
		return nil
	case i < 0:
		return Skip("the node did not report its figures in time", Fsync, FileLimit, Clock, Certificates)
	}
	d := c.Diagnostics[i]
	files := JudgeFileLimit(d.OpenFiles, d.OpenFileLimit)
	if d.Clock == nil {
		return append(Skip("the node's release does not report it", Fsync, Clock, Certificates), files)
	}
	clock := judgeClock(*d.Clock, c.Diagnostics[0].NodeID)
	switch {
	case len(c.Diagnostics) == 1:
		clock = Skip("there is no other node to compare with", Clock)[0]
	case i == 0:
		clock = Found(Clock, "the reference for the other nodes")
	}
	results := append([]Result{c.judgeSyncs(d), judgeCPU(d), files, clock}, JudgeCertificates(d.Certificates, now)...)
	if len(d.DifferentSettings) > 0 {
		results = append(results, Found("access settings", "%s and %s differ in %s", c.Diagnostics[0].NodeID, id,
			strings.Join(d.DifferentSettings, ", ")).
			As(Warn, "give every node the same value; only the leader's counts, so a failover changes who may log in"))
	}
	for _, p := range d.Problems {
		status := Warn
		if p.Severity == httpapi.Critical {
			status = Fail
		}
		results = append(results, Found(reported, "%s", p.Summary).As(status, p.Advice))
	}
	return results
}
