package doctor

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/httpapi"
	"github.com/warrenmq/warren/protocol/native"
)

// Cluster is what one running node reports about itself and the other members.
type Cluster struct {
	Status      native.ClusterStatus
	Diagnostics []httpapi.Diagnostics
	// DiagnosticsErr tells why there are no Diagnostics.
	DiagnosticsErr error
}

// Unreachable returns the result for a cluster whose status cannot be read.
func Unreachable(err error) Result {
	return result(checkPeers, "cannot read the cluster's status: %v", err).
		as(Fail, "check that the node runs, and give its address and a login with --servers or --http, --user and the TLS flags")
}

// Check judges the cluster, and then each member by its own figures.
func (c Cluster) Check(now time.Time) []Result {
	results, members := []Result{c.judgeLeader()}, c.Status.Members
	if c.DiagnosticsErr != nil {
		results = append(results, skip(c.DiagnosticsErr.Error(), checkFsync, checkFileLimit, checkClock, checkCertificates)...)
	}
	if len(members) == 0 { // the node has not joined a cluster, but has figures
		return append(results, onNode(c.Status.NodeID, c.judgeFigures(c.Status.NodeID, now))...)
	}
	for _, m := range members {
		own := []Result{c.judgeMember(m)}
		if m.State != native.StateUnreachable {
			own = append(append(own, c.judgeFigures(m.ID, now)...), judgeMemberDisk(m), judgeExposure(m.Warning))
		}
		results = append(results, onNode(m.ID, own)...)
	}
	return results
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
		return result(checkPeers, "%s knows no leader", s.NodeID).as(Fail, s.Advice())
	}
	return result(checkPeers, "%s leads a cluster of %d in term %d", s.Leader, len(s.Members), s.Term)
}

func (c Cluster) judgeMember(m native.MemberStatus) Result {
	switch trouble := c.Status.Trouble(m); {
	case m.State == native.StateUnreachable:
		return result(checkPeers, "%s at %s", trouble, cmp.Or(m.Raft, "an unknown address")).
			as(Fail, "start the node; if it is running, read its log, and check that "+c.Status.NodeID+
				" can reach the Raft and gossip addresses that it advertises")
	case m.Alarm != "":
		return result(checkPeers, "%s", trouble).as(Fail, "publishing is blocked; consume messages, or give the node more memory or disk")
	case trouble != "":
		return result(checkPeers, "%s", trouble).as(Warn, "keep the other nodes running until it has recovered; see its log")
	}
	return result(checkPeers, "%s at %s with a lag of %d", m.State, m.Raft, c.Status.Lag(m))
}

func judgeMemberDisk(m native.MemberStatus) Result {
	if m.DiskFree == 0 && m.Alarm == "" {
		return skip("the node has not measured it", checkDiskSpace)[0]
	}
	return judgeDiskSpace(m.DiskFree, m.MinDiskFree)
}

func (c Cluster) judgeFigures(id string, now time.Time) []Result {
	i := slices.IndexFunc(c.Diagnostics, func(d httpapi.Diagnostics) bool { return d.NodeID == id })
	switch {
	case c.DiagnosticsErr != nil:
		return nil
	case i < 0:
		return skip("the node did not report its figures in time", checkFsync, checkFileLimit, checkClock, checkCertificates)
	}
	d := c.Diagnostics[i]
	files := judgeFileLimit(d.OpenFiles, d.OpenFileLimit)
	if d.Clock == nil {
		return append(skip("the node's release does not report it", checkFsync, checkClock, checkCertificates), files)
	}
	fsync := skip("the node has counted no fsync", checkFsync)[0]
	if d.Syncs > 0 {
		mean := time.Duration(d.SyncSeconds / float64(d.Syncs) * float64(time.Second))
		fsync = judgeFsync(mean, fmt.Sprintf("mean %s in %d fsyncs since the node started", milliseconds(mean), d.Syncs))
	}
	clock := judgeClock(*d.Clock, c.Diagnostics[0].NodeID)
	switch {
	case len(c.Diagnostics) == 1:
		clock = skip("there is no other node to compare with", checkClock)[0]
	case i == 0:
		clock = result(checkClock, "the reference for the other nodes")
	}
	return append([]Result{fsync, files, clock}, judgeCertificates(d.Certificates, now)...)
}
