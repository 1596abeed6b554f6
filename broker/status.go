package broker

import (
	"context"
	"fmt"
	"time"

	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/protocol/native"
)

// statusTimeout is how long a member may take to report its status.
const statusTimeout = 2 * time.Second

// Status returns the status of the cluster as seen from this node. Members that do not answer are
// reported as unreachable, which is not an error.
func (b *Broker) Status(ctx context.Context) (native.ClusterStatus, error) {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	at := b.node.Leadership()
	s := native.ClusterStatus{ClusterID: b.node.ClusterID(), NodeID: b.node.Self().NodeID, Leader: at.Leader.NodeID, Term: at.Term}
	for _, m := range b.node.Status(ctx) {
		s.Members = append(s.Members, memberStatus(m))
		s.FeatureLevel = max(s.FeatureLevel, m.FeatureLevel)
	}
	s.FeatureLevel = max(s.FeatureLevel, b.machine.FeatureLevel()) // this node may not be a member
	return s, nil
}

func memberStatus(m cluster.MemberStatus) native.MemberStatus {
	row := native.MemberStatus{ID: m.NodeID, State: native.StateUnreachable,
		Native: m.Clients.Native, AMQP: m.Clients.AMQP, HTTP: m.Clients.HTTP, Raft: m.Raft, Gossip: m.Gossip,
		Version: m.Version, SupportedFeatureLevel: m.Commands}
	if !m.Reachable {
		return row
	}
	row.AppliedIndex, row.CommitIndex, row.StateHashIndex = m.AppliedIndex, m.CommitIndex, m.HashIndex
	row.StateHash = fmt.Sprintf("%016x", m.StateHash)
	row.Alarm, row.Short, row.DiskFree, row.MinDiskFree = m.Alarm, m.Short, m.DiskFree, m.MinDiskFree
	row.MaxFeatureLevel = m.MaxFeatureLevel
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
