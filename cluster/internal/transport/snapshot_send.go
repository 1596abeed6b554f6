package transport

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/internal/logadapter"
	"github.com/warrenmq/warren/cluster/internal/peer"
)

// replicationTimeouts is the number of heartbeat timeouts after which a follower that has accepted
// no append no longer counts towards a commit. Raft also sends appends while it is idle.
const replicationTimeouts = 2

const spaceCheckInterval = 100 * time.Millisecond

// outboundSnapshot is the data of a snapshot that is being sent. The rate limit protects clients, so
// it applies only while this node can serve them without the receiver, and has space for the log that
// it keeps meanwhile.
type outboundSnapshot struct {
	transport          *Transport
	to                 raft.ServerID
	request            *raft.InstallSnapshotRequest
	limited, unlimited io.Reader   // two views of the same data
	abandoned          atomic.Bool // the log after the snapshot is gone

	// Only Read uses the fields below.
	began, warned bool
	sent          int64 // bytes
	checkedAt     time.Time
	urgent        bool // the disk has had less spare space than there was left to send
}

// waitIfAbsent returns nil if a follower answers heartbeats. Otherwise it closes the snapshot, which
// would retain all later entries. It then fails once the follower is back, and Raft opens the newest.
func (t *Transport) waitIfAbsent(id raft.ServerID, term uint64, snapshot io.Reader) error {
	answered := t.contact(id).answered.at
	closer, ok := snapshot.(io.Closer)
	if !ok || time.Since(answered) <= replicationTimeouts*t.opt.HeartbeatTimeout {
		return nil
	}
	_ = closer.Close() // Raft's own call then does nothing
	for t.contact(id).answered.at.Equal(answered) && t.replicatesTo(id, term) {
		select {
		case <-time.After(t.opt.HeartbeatTimeout / 4):
		case <-t.streams.ctx.Done():
			return raft.ErrTransportShutdown
		}
	}
	return fmt.Errorf("the follower was unreachable: %w", logadapter.ErrLogged)
}

// sendSnapshot returns when the follower has installed the snapshot, or the transfer has failed.
func (t *Transport) sendSnapshot(id raft.ServerID, to raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	if !t.leads(args.Term) { // Raft may retry once more, and the follower would read all of it
		return fmt.Errorf("%w: %w", raft.ErrLeadershipLost, logadapter.ErrLogged)
	}
	s := &outboundSnapshot{transport: t, to: id, request: args, limited: t.rate.reader(t.streams.ctx, data), unlimited: data}
	defer func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		delete(t.sending, s)
	}()
	return t.replication.InstallSnapshot(id, to, args, resp, s)
}

func (s *outboundSnapshot) Read(b []byte) (n int, err error) {
	defer func() { s.sent += int64(n) }()
	t := s.transport
	log, follower := t.streams.opt.Logger, peer.NodeID(string(s.to))
	if !s.began { // only now is the follower connected
		s.began = true
		t.mu.Lock()
		t.sending[s] = struct{}{}
		t.mu.Unlock()
		log.Info("sending a snapshot", "follower", follower, "bytes", s.request.Size)
	}
	if time.Since(s.checkedAt) >= spaceCheckInterval {
		s.checkedAt = time.Now()
		s.urgent = s.urgent || t.opt.Log.SpaceForLeases() < s.request.Size-s.sent
		first, _ := t.opt.Log.FirstIndex()
		s.checkLog(first)
	}
	if s.abandoned.Load() {
		return 0, fmt.Errorf("the log after the snapshot is gone: %w", logadapter.ErrLogged)
	}
	switch {
	case !t.leads(s.request.Term): // the receiver cannot vote or follow until the transfer ends
	case !t.NeedsForCommit(s.to):
		if !s.urgent {
			return s.limited.Read(b)
		}
	case !s.warned:
		s.warned = true
		log.Warn("the leader is waiting for a follower's snapshot to form a majority; sending it at full speed",
			"follower", follower, "bytes", s.request.Size)
	}
	return s.unlimited.Read(b)
}

// checkLog abandons the transfer if the log, from first, no longer continues from the snapshot. The
// follower would then need another one. It also closes the snapshot, whose files a stalled transfer
// would keep. It is safe for concurrent use.
func (s *outboundSnapshot) checkLog(first uint64) {
	if first <= s.request.LastLogIndex+1 || s.abandoned.Swap(true) {
		return
	}
	if t := s.transport; t.leads(s.request.Term) {
		t.streams.opt.Logger.Error("restarting a snapshot transfer: this disk has no space for the log that arrives meanwhile; "+
			"add disk space, or publish less until the follower is ready", "follower", peer.NodeID(string(s.to)))
	}
	if closer, ok := s.unlimited.(io.Closer); ok {
		_ = closer.Close() // Raft's own call then does nothing
	}
}

// transfers returns the snapshots that are being sent.
func (t *Transport) transfers() []*outboundSnapshot {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Collect(maps.Keys(t.sending))
}

// leads reports whether this node is still the leader of a term.
func (t *Transport) leads(term uint64) bool {
	r := t.opt.Raft()
	return r.State() == raft.Leader && r.CurrentTerm() == term && !t.Disk.HasResigned(term)
}

// NeedsForCommit reports whether a server is a voter, and too few of the others store new entries to
// form a majority. It does not matter why: they may be down, cut off, stalled, full or behind.
func (t *Transport) NeedsForCommit(server raft.ServerID) bool {
	r := t.opt.Raft()
	committed := r.CommitIndex()
	since := time.Now().Add(-replicationTimeouts*t.opt.HeartbeatTimeout - t.LargeEntryAllowance())
	voters, storing, isVoter := 0, 0, false
	for _, s := range r.GetConfiguration().Configuration().Servers {
		if s.Suffrage != raft.Voter {
			continue
		}
		voters++
		switch c := t.contact(s.ID); {
		case s.ID == server:
			isVoter = true
		case string(s.ID) == t.streams.server && !t.Disk.Stalled.Load(),
			c.replicatedAt.After(since) && c.storedIndex >= committed:
			storing++
		}
	}
	return isVoter && storing <= voters/2
}

// AwaitedSnapshot returns the node ID of a follower that must finish installing a snapshot before
// this leader can commit, or "". Of several, it returns the smallest.
func (t *Transport) AwaitedSnapshot() (nodeID string) {
	for _, s := range t.transfers() {
		id := peer.NodeID(string(s.to))
		if (nodeID == "" || id < nodeID) && t.leads(s.request.Term) && t.NeedsForCommit(s.to) {
			nodeID = id
		}
	}
	return nodeID
}
