package cluster

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/internal/peer"
)

// isMember reports whether a server is in Raft's latest configuration.
func (n *Node) isMember(server string) bool { return n.raft.find(server) != nil }

// Voters returns the Raft server IDs of the voters.
func (n *Node) Voters() []string { return n.raft.voters() }

// Members returns the servers in Raft's latest configuration with their known addresses, sorted by
// node ID.
func (n *Node) Members() []Member {
	leader := n.Leadership().Server
	var out []Member
	for _, s := range n.raft.servers() {
		m := n.member(string(s.ID))
		m.Voter, m.Leader = s.Suffrage == raft.Voter, m.Server == leader
		out = append(out, m)
	}
	slices.SortFunc(out, func(a, b Member) int { return cmp.Or(cmp.Compare(a.NodeID, b.NodeID), cmp.Compare(a.Server, b.Server)) })
	return out
}

// member returns what is known about a server.
func (n *Node) member(server string) Member {
	if server == n.server {
		return n.Self()
	}
	if m, ok := n.book.Lookup(server); ok {
		return exportMember(m)
	}
	return Member{NodeID: peer.NodeID(server), Server: server, ClusterID: n.ClusterID()}
}

// Self returns this node as it is advertised to its peers.
func (n *Node) Self() Member { return exportMember(n.self()) }

func (n *Node) self() peer.Member {
	v := n.identity.Get()
	m := n.static
	m.Gossip = n.gossipAddress()
	m.ClusterID, m.Boots, m.Empty = v.ClusterID, v.Boots, n.isEmpty()
	return m
}

// isEmpty reports whether this node has no Raft state yet.
func (n *Node) isEmpty() bool {
	if n.empty.Load() && n.raft != nil && n.raft.LastIndex() > 0 {
		n.empty.Store(false)
	}
	return n.empty.Load()
}

// ClusterID returns the ID of this node's cluster, or "" until it has formed or joined one.
func (n *Node) ClusterID() string { return n.identity.Get().ClusterID }

// MemberStatus is the status that a member reports about itself. If Reachable is false, the
// reported fields are zero.
type MemberStatus struct {
	Member
	Reachable    bool
	AppliedIndex uint64
	CommitIndex  uint64
	LastIndex    uint64
	StateHash    uint64
	HashIndex    uint64
	Quarantined  string // why the member may not vote; "" if it may
	Incomplete   bool   // messages are missing from its state: it votes, but cannot serve clients
	// MaxFeatureLevel is the highest feature level that the member supports and its settings allow.
	MaxFeatureLevel uint16
	// FeatureLevel is the highest feature level that the cluster is known to have reached, even
	// before the log is replayed. It is set only for the local node.
	FeatureLevel uint16
	Resources
	TLS     TLSMode // TLSOff for a release without TLS
	Warning string  // see Report.Warning
	Stop    string  // see Report.Stop

	DiskStall string // the operation that its stalled disk has not finished; "" if there is no stall
	// StorageProblem tells why the member cannot store entries or a snapshot; "" if it can.
	StorageProblem string
}

// Limits in bytes on the texts of a status reply, which must fit maxRequest.
const (
	maxWarning        = 1024
	maxStorageProblem = 384
)

// statusReply builds this node's reply to a status request.
func (n *Node) statusReply() reply {
	l := n.Leadership()
	r := reply{
		Member:       peer.ToWire(n.self()),
		Voter:        n.raft.isVoter(n.server),
		Leader:       l.Local,
		Term:         n.raft.CurrentTerm(),
		AppliedIndex: n.machine.applied.Load(),
		CommitIndex:  n.raft.CommitIndex(),
		Quarantined:  n.identity.Get().Quarantined,
		KnowsLeader:  l.Server != "",
		SawLeader:    n.transport.SawLeader() || l.Local,
	}
	r.LastTerm, r.LastIndex = n.raft.lastLog()
	r.extension = replyExtension{MaxFeatureLevel: n.maxFeatureLevel(), Incomplete: n.eligibility.Incomplete.Load(),
		TLS: n.config.TLS.Mode}
	r.extension.FreeAfterRefusal = n.installs.freeAfterRefusal()
	r.extension.DiskStall = n.disk.stall()
	if n.config.Report != nil {
		s := n.config.Report()
		r.AppliedIndex, r.StateHash, r.HashIndex = s.AppliedIndex, s.StateHash, s.HashIndex
		r.AppliedIndex = n.skipNonCommands(r.AppliedIndex, r.CommitIndex)
		r.extension.Warning = shorten(s.Warning, maxWarning)
		r.extension.Stop, r.extension.MemoryFull = s.Stop, s.MemoryFull
		r.extension.SpareSpace = n.reportedSpare(s.Resources)
		r.Resources = wireResources{Alarm: s.Alarm, Short: s.Short, DiskFree: s.DiskFree, MinDiskFree: s.MinDiskFree}
	}
	var full error
	if n.leftBehind() {
		full = errDiskFull
	}
	if err := cmp.Or(n.installs.err(), full, n.snapshots.err()); err != nil {
		r.extension.StorageProblem = shorten(err.Error(), maxStorageProblem)
	}
	return r
}

func shorten(text string, bytes int) string {
	return strings.ToValidUTF8(text[:min(len(text), bytes)], "")
}

// skipNonCommands advances applied over committed entries that never reach the state machine, such
// as membership changes. An idle cluster would otherwise appear to lag until the next command.
func (n *Node) skipNonCommands(applied, committed uint64) uint64 {
	committed = n.stores.Synced(committed) // reading a later entry could wait for its fsync
	var entry raft.Log
	for applied < committed && n.stores.Log.GetLog(applied+1, &entry) == nil && entry.Type != raft.LogCommand {
		applied++
	}
	return applied
}

// Status asks all members for their status concurrently. A member that does not answer before ctx
// ends is reported as unreachable.
func (n *Node) Status(ctx context.Context) []MemberStatus {
	members := n.Members()
	out := make([]MemberStatus, len(members))
	var wg sync.WaitGroup
	for i, m := range members {
		out[i].Member = m
		if m.Server == n.server {
			out[i].FeatureLevel = n.featureLevel()
		}
		wg.Go(func() {
			r, err := n.statusReply(), error(nil)
			if m.Server != n.server {
				r, err = n.sendRequest(ctx, m.Server, request{Op: opStatus})
			}
			if err != nil {
				return
			}
			s := &out[i]
			s.Reachable, s.Quarantined = true, r.Quarantined
			s.AppliedIndex, s.CommitIndex, s.LastIndex, s.StateHash, s.HashIndex = r.AppliedIndex, r.CommitIndex, r.LastIndex, r.StateHash, r.HashIndex
			s.MaxFeatureLevel, s.Incomplete = r.extension.MaxFeatureLevel, r.extension.Incomplete
			s.TLS, s.Warning = cmp.Or(r.extension.TLS, TLSOff), r.extension.Warning
			s.Stop = r.extension.Stop
			s.Version, s.Commands = r.Member.Version, r.Member.Commands
			s.DiskStall, s.StorageProblem = r.extension.DiskStall, r.extension.StorageProblem
			s.Resources = Resources{r.Resources.Alarm, r.Resources.Short, r.Resources.DiskFree, r.Resources.MinDiskFree}
		})
	}
	wg.Wait()
	return out
}

// SnapshotSize returns the size in bytes of this node's newest snapshot, with the messages that it
// refers to. It does not block.
func (n *Node) SnapshotSize() int64 { return n.stores.SnapshotBytes() }

// Stats holds a node's Raft statistics, for metrics.
type Stats struct {
	State                        string // leader, follower, candidate or shutdown
	Term, CommitIndex, LastIndex uint64
	LogBytes                     int64
	SnapshotIndex                uint64
	SnapshotAge, SnapshotTook    time.Duration
	Snapshots                    uint64 // snapshots taken by this process
	SnapshotFailures             uint64
	LastContact                  time.Duration // since the last RPC from a leader, or since startup if there was none
	Quarantined                  bool          // the node cannot lead, because its log or its messages may be incomplete
	Elections, Syncs             uint64
	SyncSeconds                  float64
	ReplicationPaused            bool // the node does not follow the log for lack of disk space
	DiskStalled                  bool
	DiskStalls                   uint64 // stalls since this process started
	// PausedSeconds sums the times for which this process did not run for a heartbeat timeout or more.
	PausedSeconds float64
}

// Stats returns the current statistics.
func (n *Node) Stats() Stats {
	s := Stats{State: stateName(n.raft.State()), Term: n.raft.CurrentTerm(),
		CommitIndex: n.raft.CommitIndex(), LastIndex: n.raft.LastIndex(),
		LogBytes: n.stores.LogBytes(), Elections: n.elections.Load(), Syncs: n.syncs.Load(), SyncSeconds: time.Duration(n.syncTime.Load()).Seconds()}
	s.PausedSeconds = time.Duration(n.pauseTime.Load()).Seconds()
	n.snapshots.fillStats(&s)
	n.disk.fillStats(&s)
	s.ReplicationPaused = n.leftBehind()
	s.Quarantined = n.quarantineReason() != ""
	if s.State != "leader" {
		at := n.raft.LastContact()
		if at.IsZero() {
			at = n.opened
		}
		s.LastContact = time.Since(at)
	}
	return s
}

func stateName(s raft.RaftState) string {
	switch s {
	case raft.Leader:
		return "leader"
	case raft.Candidate:
		return "candidate"
	case raft.Follower:
		return "follower"
	}
	return "shutdown"
}
