// Package members polls the cluster's members for their status, and remembers which are reachable.
package members

import (
	"context"
	"fmt"
	"time"

	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/protocol/native"
)

// statusTimeout is how long a member may take to report its status.
const statusTimeout = 2 * time.Second

// Node is the part of the Raft node that knows the members.
type Node interface {
	Members() []cluster.Member
	Status(ctx context.Context) []cluster.MemberStatus
}

// Poll asks every member for its status. One that does not answer in time is unreachable.
func Poll(ctx context.Context, node Node) []cluster.MemberStatus {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	return node.Status(ctx)
}

// Describe returns a member's status as clients see it.
func Describe(m cluster.MemberStatus) native.MemberStatus {
	row := native.MemberStatus{ID: m.NodeID, State: native.StateUnreachable,
		Native: m.Clients.Native, AMQP: m.Clients.AMQP, HTTP: m.Clients.HTTP, Raft: m.Raft, Gossip: m.Gossip,
		Version: m.Version, SupportedFeatureLevel: m.Commands}
	if !m.Reachable {
		return row
	}
	row.AppliedIndex, row.CommitIndex, row.StateHashIndex = m.AppliedIndex, m.CommitIndex, m.HashIndex
	row.StateHash = fmt.Sprintf("%016x", m.StateHash)
	row.Alarm, row.Short, row.DiskFree, row.MinDiskFree = m.Alarm, m.Short, m.DiskFree, m.MinDiskFree
	row.MaxFeatureLevel, row.ClusterTLS, row.Warning = m.MaxFeatureLevel, string(m.TLS), m.Warning
	row.DiskStall, row.StorageProblem = m.DiskStall, m.StorageProblem
	row.Stop = m.Stop
	if row.Quarantine = m.Quarantined; m.Incomplete && m.Quarantined == "" {
		row.Quarantine = "messages are missing from its state"
	}
	switch {
	case m.Leader:
		row.State = native.StateLeader
	case !m.Voter:
		row.State = native.StateNonvoter
	case row.Quarantine != "":
		row.State = native.StateQuarantined
	default:
		row.State = native.StateFollower
	}
	return row
}
