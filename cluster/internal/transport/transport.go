package transport

import (
	"context"
	"errors"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/internal/committed"
	"github.com/warrenmq/warren/cluster/internal/entrypool"
	"github.com/warrenmq/warren/cluster/internal/logadapter"
	"github.com/warrenmq/warren/cluster/internal/space"
)

// rpcTimeout bounds a Raft RPC. A snapshot install gets this much time per 256 KiB.
const rpcTimeout = 5 * time.Second

// maxPool is the number of idle connections that Raft's transport keeps to each server.
const maxPool = 3

// RaftState is the part of *raft.Raft that the transport uses.
type RaftState interface {
	State() raft.RaftState
	CurrentTerm() uint64
	AppliedIndex() uint64
	LastIndex() uint64
	CommitIndex() uint64
	GetConfiguration() raft.ConfigurationFuture
	Barrier(timeout time.Duration) raft.Future
}

// Log is the part of *storage.Stores that the transport uses.
type Log interface {
	FirstIndex() (uint64, error)
	Synced(index uint64) uint64
	HasDurableEntry(index, term uint64) bool
	SetMissingTail(missing bool)
	SpaceForLeases() int64
}

// Options configures New.
type Options struct {
	// Raft returns the Raft instance, which is created after its transport. It may return nil until
	// Streams.Serve and Run are called.
	Raft         func() RaftState
	Log          Log
	Entries      *entrypool.Pool // provides the buffers of received entries; may be nil
	Eligibility  *Eligibility
	SnapshotRate int64 // bytes per second for all snapshot transfers together; 0 for no limit
	// AcceptSnapshot and CheckFollower, if set, may refuse to receive and to send a snapshot of the
	// given size in bytes.
	AcceptSnapshot func(index uint64, size int64) error
	CheckFollower  func(ctx context.Context, server string, size int64) error
	// Admit, if set, reports whether the disk and the memory have space for an append.
	Admit func(space.Append) bool
	// HeartbeatTimeout is how long a leader must be silent before this node grants a pre-vote.
	HeartbeatTimeout time.Duration
	// Committed, if set, holds the entries that no leader may replace. OnConflict is called for each
	// RPC of a leader that lacks them, and must not block.
	Committed  *committed.Record
	OnConflict func(leader string, err error)
}

// Transport wraps Raft's network transport. It keeps a quarantined node out of elections (rule 18),
// records follower contact for the leader lease (rule 10), tracks the commit index that leaders
// report, and lets the node start an election on demand (rule 21).
type Transport struct {
	// Heartbeats and election RPCs have their own pool of connections. If replication could take a
	// heartbeat's connection, the heartbeat would wait up to three round trips for a new one.
	*raft.NetworkTransport
	replication *raft.NetworkTransport // sends entries and snapshots

	// Clock must be kept running by the node.
	Clock PauseClock

	Disk DiskState // set by the node

	opt     Options
	streams *Streams

	heartbeat atomic.Pointer[func(raft.RPC)] // answers heartbeats without Raft's main goroutine
	incoming  chan raft.RPC                  // RPCs from peers, before filtering
	local     chan raft.RPC                  // TimeoutNow requests from StartElection
	rpcs      chan raft.RPC                  // read by Raft

	leaderCommit atomic.Uint64 // highest commit index that a leader has reported since startup
	leaderTerm   atomic.Uint64 // highest term of an append or install since startup; 0 if none
	rate         rateLimiter   // for outbound snapshots
	retention    retentionLeases
	terms        termHistory
	large        largeEntries
	pacing       pacing
	notices      commitNotices

	mu       sync.Mutex // guards contacts and sending
	contacts map[raft.ServerID]contact
	sending  map[*outboundSnapshot]struct{}
}

// New returns a Raft transport over s, and makes it the server for the inbound Raft streams of s.
func New(s *Streams, opt Options) *Transport {
	newPool := func() *raft.NetworkTransport {
		return raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
			Stream: s, MaxPool: maxPool, MaxRPCsInFlight: 2, Timeout: rpcTimeout,
			Logger: logadapter.Raft(s.opt.Logger),
		})
	}
	t := &Transport{
		NetworkTransport: newPool(),
		replication:      newPool(),
		opt:              opt,
		streams:          s,
		incoming:         make(chan raft.RPC),
		local:            make(chan raft.RPC),
		rpcs:             make(chan raft.RPC),
		rate:             rateLimiter{bytesPerSecond: opt.SnapshotRate},
		pacing: pacing{idleInterval: opt.HeartbeatTimeout, done: s.ctx.Done(), waiting: map[*followerPace]uint64{},
			committed: func() uint64 { return opt.Raft().CommitIndex() }},
		contacts: map[raft.ServerID]contact{},
		sending:  map[*outboundSnapshot]struct{}{},
	}
	s.serveRaft = t.receive
	return t
}

var (
	_ raft.Transport   = (*Transport)(nil)
	_ raft.WithPreVote = (*Transport)(nil)
	_ raft.WithClose   = (*Transport)(nil)
)

// Close stops both pools of connections.
func (t *Transport) Close() error {
	return errors.Join(t.NetworkTransport.Close(), t.replication.Close())
}

// Consumer returns the channel from which Raft receives inbound RPCs.
func (t *Transport) Consumer() <-chan raft.RPC { return t.rpcs }

// Run filters inbound RPCs and forwards them to Raft until done is closed.
func (t *Transport) Run(done <-chan struct{}) {
	for {
		var rpc raft.RPC
		select {
		case rpc = <-t.incoming:
			if !t.filter(&rpc) {
				continue
			}
		case rpc = <-t.local:
		case <-done:
			return
		}
		select {
		case t.rpcs <- rpc:
		case <-done:
			return
		}
		if _, install := rpc.Command.(*raft.InstallSnapshotRequest); install {
			t.waitIdle() // filter the next RPC against the log as it is after the install
		}
	}
}

// SetHeartbeatHandler registers Raft's fast path, which answers heartbeats while Raft's main
// goroutine is busy. Only heartbeats of the current term on a follower take that path. A heartbeat
// of a new term would depose a leader in the middle of an append, and its entries would be stamped
// with the next leader's term (hashicorp/raft issue 695).
func (t *Transport) SetHeartbeatHandler(answer func(raft.RPC)) {
	heartbeat := t.guardFastPath(answer)
	t.heartbeat.Store(&heartbeat)
}

func (t *Transport) guardFastPath(answer func(raft.RPC)) func(raft.RPC) {
	return func(rpc raft.RPC) {
		heartbeat, ok := rpc.Command.(*raft.AppendEntriesRequest)
		if r := t.opt.Raft(); ok && r != nil && r.State() == raft.Follower && r.CurrentTerm() == heartbeat.Term {
			answer(rpc)
			return
		}
		select {
		case t.rpcs <- rpc:
		case <-t.streams.ctx.Done():
			rpc.Respond(nil, raft.ErrRaftShutdown)
		}
	}
}

// filter reports whether an inbound RPC should reach Raft. If not, filter takes care of the
// response.
func (t *Transport) filter(rpc *raft.RPC) bool {
	switch r := rpc.Command.(type) {
	case *raft.AppendEntriesRequest:
		//lint:ignore SA1019 the field carries the marks
		claim := committed.Claim{Marks: r.Leader, Index: r.PrevLogEntry, Term: r.PrevLogTerm, Entries: r.Entries}
		if t.refuseConflict(rpc, r.ID, r.Term, claim) {
			return false
		}
		t.observeLeader(r.Term, r.LeaderCommitIndex)
		t.refuseWithoutSpace(rpc, r)
		t.trimAppend(r)
	case *raft.InstallSnapshotRequest:
		if t.refuseConflict(rpc, r.ID, r.Term, committed.Claim{Marks: r.Leader, Index: r.LastLogIndex, Term: r.LastLogTerm}) {
			return false
		}
		t.observeLeader(r.Term, r.LastLogIndex)
		if t.skipInstall(rpc, r) {
			return false
		}
		if t.opt.AcceptSnapshot != nil {
			if err := t.opt.AcceptSnapshot(r.LastLogIndex, r.Size); err != nil {
				rpc.Respond(&raft.InstallSnapshotResponse{RPCHeader: r.RPCHeader, Term: r.Term}, err)
				return false
			}
		}
	case *raft.RequestVoteRequest:
		if err := t.checkVote(string(r.ID)); err != nil {
			rpc.Respond(&raft.RequestVoteResponse{RPCHeader: r.RPCHeader, Term: r.Term}, err)
			return false
		}
		t.admitCandidate(&r.RPCHeader, r.LastLogIndex)
	case *raft.RequestPreVoteRequest:
		if err := t.checkVote(string(r.ID)); err != nil {
			rpc.Respond(&raft.RequestPreVoteResponse{RPCHeader: r.RPCHeader, Term: r.Term}, err)
			return false
		}
		// Followers that were paused together with the leader all time out when they resume.
		answered, _ := t.Disk.NewLeader() // its lease counts this node before Raft has stored its term
		if term := t.opt.Raft().CurrentTerm(); t.HearsLeader(max(term, answered)) {
			rpc.Respond(&raft.RequestPreVoteResponse{RPCHeader: r.RPCHeader, Term: term}, nil)
			return false
		}
		t.admitCandidate(&r.RPCHeader, r.LastLogIndex)
	case *raft.TimeoutNowRequest:
		if err := t.opt.Eligibility.CheckLead(); err != nil {
			rpc.Respond(&raft.TimeoutNowResponse{}, err)
			return false
		}
		t.terms.observe(TermSource{t.opt.Raft().CurrentTerm() + 1, string(r.ID), SignTransfer})
	}
	return true
}

// observeLeader raises the highest term and commit index seen from a leader.
func (t *Transport) observeLeader(term, commit uint64) {
	for old := t.leaderTerm.Load(); term > old && !t.leaderTerm.CompareAndSwap(old, term); old = t.leaderTerm.Load() {
	}
	for old := t.leaderCommit.Load(); commit > old && !t.leaderCommit.CompareAndSwap(old, commit); old = t.leaderCommit.Load() {
	}
}

// sendAppend sends a heartbeat or an append that is not pipelined, and records the contact with
// the follower.
func (t *Transport) sendAppend(id raft.ServerID, to raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	sent := time.Now()
	if err := t.prepareAppend(args); err != nil {
		return err
	}
	pool := t.replication
	if isHeartbeat(args) {
		pool = t.NetworkTransport
	} else {
		//lint:ignore SA1019 the field carries the marks
		args.Leader = t.marks()
	}
	if err := t.retryDeadConns(func() error { return pool.AppendEntries(id, to, args, resp) }); err != nil {
		t.recordRefusal(id, err)
		return err
	}
	t.retention.recordProgress(id, resp.LastLog)
	t.recordAnswer(id, sent, args, resp)
	return nil
}

// checkReplicate returns an error if this node must not send anything to its followers. A
// quarantined leader goes silent, so it steps down and the others elect the node with the best
// log. A leadership transfer would first replicate this node's incomplete log. A sole voter keeps
// leading, because no other node can.
func (t *Transport) checkReplicate() error {
	if t.opt.Eligibility.Quarantined.Load() && t.streams.opt.Membership.VoterCount() > 1 {
		return errQuarantined
	}
	if r := t.opt.Raft(); r != nil && t.Disk.HasResigned(r.CurrentTerm()) {
		return errResigned
	}
	return nil
}

// prepareAppend runs before every outbound append. It caps the commit index at the last locally
// fsynced entry, because a leader replicates entries before its own fsync has finished.
func (t *Transport) prepareAppend(args *raft.AppendEntriesRequest) error {
	t.large.observe(args.Entries)
	if args.LeaderCommitIndex > 0 { // a heartbeat must not wait for the log
		args.LeaderCommitIndex = t.opt.Log.Synced(args.LeaderCommitIndex)
	}
	return t.checkReplicate()
}

// InstallSnapshot sends a snapshot. Raft calls it on the follower's own goroutine, so heartbeats
// and other followers are not delayed.
func (t *Transport) InstallSnapshot(id raft.ServerID, to raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	if err := t.checkReplicate(); err != nil {
		return err
	}
	if err := t.waitIfAbsent(id, args.Term, data); err != nil {
		return err
	}
	if t.opt.CheckFollower != nil {
		if err := t.opt.CheckFollower(t.streams.ctx, string(id), args.Size); err != nil {
			return err
		}
	}
	began := time.Now()
	args.Leader = t.marks()
	err := t.sendSnapshot(id, to, args, resp, data)
	if err == nil && resp.Term > args.Term {
		t.terms.observe(TermSource{resp.Term, string(id), SignResponse})
	}
	if err == nil && resp.Success {
		// Append an entry after the snapshot, so that the follower detects and replaces any
		// conflicting entries it still has.
		t.opt.Raft().Barrier(0)
	}
	if s, ok := data.(leaser); ok && err == nil && resp.Success {
		t.retention.add(id, args.Term, args.LastLogIndex, time.Since(began), s.Lease())
	}
	return err
}

// LeaderCommit returns the highest commit index that a leader has reported since startup.
func (t *Transport) LeaderCommit() uint64 { return t.leaderCommit.Load() }

// SawLeader reports whether a leader has sent entries or a snapshot since startup.
func (t *Transport) SawLeader() bool { return t.leaderTerm.Load() > 0 }

// ExpireLeases releases the log retained for followers that were sent a snapshot and no longer need
// it, and the snapshots whose following log is gone. term is the current term, and newest the last
// index of the newest snapshot.
func (t *Transport) ExpireLeases(term, newest uint64) {
	first, _ := t.opt.Log.FirstIndex() // 0 releases nothing
	t.retention.expire(term, newest, first)
	for _, s := range t.transfers() {
		s.checkLog(first)
	}
}

// StepDown makes the leader of a term a follower, and does nothing in a later term. It returns
// false if Raft's main goroutine did not accept the request before giveUp fired.
func (t *Transport) StepDown(term uint64, giveUp <-chan time.Time) bool {
	// Raft has no call for this, but a leader steps down for an append of its own term. This one
	// names no leader.
	request := &raft.AppendEntriesRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}, Term: term}
	select {
	case t.rpcs <- raft.RPC{Command: request, RespChan: make(chan raft.RPCResponse, 1)}:
		return true
	case <-giveUp:
	case <-t.streams.ctx.Done():
	}
	return false
}
