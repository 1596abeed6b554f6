package cluster

import (
	"cmp"
	"errors"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// rpcTimeout bounds a Raft RPC. A snapshot install gets this much time per 256 KiB.
const rpcTimeout = 5 * time.Second

// maxPool is the number of idle connections that Raft's transport keeps to each server.
const maxPool = 3

var (
	errQuarantined = errors.New("this node is quarantined and does not take part in elections")
	errIncomplete  = errors.New("this node has missing messages and cannot run for election")
	errStalePeer   = errors.New("a peer with an outdated data directory cannot take part in elections")
)

// Transport wraps Raft's network transport. It keeps a quarantined node out of elections (rule 18),
// records follower contact for the leader lease (rule 10), tracks the commit index that leaders
// report, and lets the node start an election on demand (rule 21).
type transport struct {
	*raft.NetworkTransport
	streams   *streams
	heartbeat atomic.Pointer[func(raft.RPC)] // answers heartbeats
	incoming  chan raft.RPC                  // from receive
	rpcs      chan raft.RPC
	local     chan raft.RPC // TimeoutNow to oneself

	quarantined  atomic.Bool
	incomplete   atomic.Bool   // its log is whole, its state is not: it votes, and does not serve
	needed       atomic.Bool   // nobody has led for a while: its log may be what the others lack
	leaderCommit atomic.Uint64 // highest commit index a leader has told since the start
	leaderTerm   atomic.Uint64 // highest term of an append or install since the start; 0 is none
	installing   atomic.Int32
	rate         rateLimiter // of snapshots sent
	retention    retentionLeases

	mu       sync.Mutex // guards contacts
	contacts map[raft.ServerID]contact
}

// contact records the latest RPC that a follower answered: its term, when it was sent, and the
// follower's last log index.
type contact struct {
	term uint64
	sent time.Time
	last uint64
}

func newTransport(nt *raft.NetworkTransport, s *streams) *transport {
	return &transport{NetworkTransport: nt, streams: s, incoming: make(chan raft.RPC), rpcs: make(chan raft.RPC), local: make(chan raft.RPC), contacts: map[raft.ServerID]contact{},
		rate: rateLimiter{bytesPerSecond: s.n.config.SnapshotRate}}
}

var (
	_ raft.Transport   = (*transport)(nil)
	_ raft.WithPreVote = (*transport)(nil)
	_ raft.WithClose   = (*transport)(nil)
)

// Consumer returns the channel from which Raft receives inbound RPCs.
func (t *transport) Consumer() <-chan raft.RPC { return t.rpcs }

// Run filters inbound RPCs and forwards them to Raft until done is closed.
func (t *transport) Run(done <-chan struct{}) {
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
func (t *transport) SetHeartbeatHandler(answer func(raft.RPC)) {
	heartbeat := t.guardFastPath(answer)
	t.heartbeat.Store(&heartbeat)
}

func (t *transport) guardFastPath(answer func(raft.RPC)) func(raft.RPC) {
	return func(rpc raft.RPC) {
		n := t.streams.n
		heartbeat, ok := rpc.Command.(*raft.AppendEntriesRequest)
		if r := n.running.Load(); ok && r != nil && r.State() == raft.Follower && r.CurrentTerm() == heartbeat.Term {
			answer(rpc)
			return
		}
		select {
		case t.rpcs <- rpc:
		case <-n.ctx.Done():
			rpc.Respond(nil, raft.ErrRaftShutdown)
		}
	}
}

// filter reports whether an inbound RPC should reach Raft. If not, filter takes care of the
// response.
func (t *transport) filter(rpc *raft.RPC) bool {
	switch r := rpc.Command.(type) {
	case *raft.AppendEntriesRequest:
		t.observeLeader(r.Term, r.LeaderCommitIndex)
		t.trimAppend(r)
	case *raft.InstallSnapshotRequest:
		t.observeLeader(r.Term, r.LastLogIndex)
		if t.skipInstall(rpc, r) {
			return false
		}
	case *raft.RequestVoteRequest:
		if err := t.checkVote(string(r.ID)); err != nil {
			rpc.Respond(&raft.RequestVoteResponse{RPCHeader: r.RPCHeader, Term: r.Term}, err)
			return false
		}
	case *raft.RequestPreVoteRequest:
		if err := t.checkVote(string(r.ID)); err != nil {
			rpc.Respond(&raft.RequestPreVoteResponse{RPCHeader: r.RPCHeader, Term: r.Term}, err)
			return false
		}
	case *raft.TimeoutNowRequest:
		if err := t.mayLead(); err != nil {
			rpc.Respond(&raft.TimeoutNowResponse{}, err)
			return false
		}
	}
	return true
}

func (t *transport) observeLeader(term, commit uint64) {
	for old := t.leaderTerm.Load(); term > old && !t.leaderTerm.CompareAndSwap(old, term); old = t.leaderTerm.Load() {
	}
	for old := t.leaderCommit.Load(); commit > old && !t.leaderCommit.CompareAndSwap(old, commit); old = t.leaderCommit.Load() {
	}
}

// CheckLead returns an error if the node may not run for election.
func (t *transport) mayLead() error {
	if t.quarantined.Load() {
		return errQuarantined
	}
	if t.incomplete.Load() && !t.needed.Load() {
		return errIncomplete
	}
	return nil
}

// checkVote returns an error if this node and the server may not exchange votes.
func (t *transport) checkVote(server string) error {
	if t.quarantined.Load() {
		return errQuarantined
	}
	if t.streams.IsStale(server) {
		return errStalePeer
	}
	return nil
}

func (t *transport) RequestVote(id raft.ServerID, to raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	if err := cmp.Or(t.mayLead(), t.checkVote(string(id))); err != nil {
		return err
	}
	if err := t.retryDeadConns(func() error { return t.NetworkTransport.RequestVote(id, to, args, resp) }); err != nil {
		return err
	}
	// Check again: the handshake may have revealed an outdated data directory.
	return t.checkVote(string(id))
}

func (t *transport) RequestPreVote(id raft.ServerID, to raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	if err := cmp.Or(t.mayLead(), t.checkVote(string(id))); err != nil {
		return err
	}
	if err := t.retryDeadConns(func() error { return t.NetworkTransport.RequestPreVote(id, to, args, resp) }); err != nil {
		return err
	}
	return t.checkVote(string(id))
}

// retryDeadConns repeats an RPC that failed on a dead pooled connection. Raft's transport keeps
// pooled connections after the peer's process has exited, and each would otherwise cost one
// election.
func (t *transport) retryDeadConns(call func() error) error {
	for retries := maxPool; ; retries-- {
		err := call()
		if !isDeadConnection(err) || retries == 0 || t.streams.n.ctx.Err() != nil {
			return err
		}
	}
}

// isDeadConnection reports whether a call failed because the peer had closed the connection.
func isDeadConnection(err error) bool {
	var codecError interface{ Cause() error } // go-msgpack's errors have no Unwrap
	if errors.As(err, &codecError) {
		return isDeadConnection(codecError.Cause())
	}
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, io.ErrClosedPipe) || isConnReset(err)
}

func (t *transport) TimeoutNow(id raft.ServerID, to raft.ServerAddress, args *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	if err := t.checkVote(string(id)); err != nil {
		return err
	}
	// Probe first. Raft accepts no entries until this call returns, and Dial would keep retrying a server that has just crashed.
	if err := t.streams.Probe(string(to)); err != nil {
		return err
	}
	return t.NetworkTransport.TimeoutNow(id, to, args, resp)
}

// AppendEntries sends an append and records the contact with the follower. Pipelined appends bypass
// this method, but heartbeats use it, which is enough for the lease.
func (t *transport) AppendEntries(id raft.ServerID, to raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	sent := time.Now()
	if err := t.prepareAppend(args); err != nil {
		return err
	}
	if err := t.NetworkTransport.AppendEntries(id, to, args, resp); err != nil {
		return err
	}
	t.retention.recordProgress(id, resp.LastLog)
	if resp.Term <= args.Term {
		t.mu.Lock()
		if c := t.contacts[id]; args.Term > c.term || args.Term == c.term && sent.After(c.sent) {
			t.contacts[id] = contact{args.Term, sent, resp.LastLog}
		}
		t.mu.Unlock()
	}
	return nil
}

// checkReplicate returns an error if this node must not send anything to its followers. A
// quarantined leader goes silent, so its lease expires and the others elect the node with the best
// log. A leadership transfer would first replicate this node's incomplete log. A sole voter keeps
// leading, because no other node can.
func (t *transport) checkReplicate() error {
	if t.quarantined.Load() && len(t.streams.n.Voters()) > 1 {
		return errQuarantined
	}
	return nil
}

// prepareAppend runs before every outbound append. It caps the commit index at the last locally
// fsynced entry, because a leader replicates entries before its own fsync has finished.
func (t *transport) prepareAppend(args *raft.AppendEntriesRequest) error {
	args.LeaderCommitIndex = t.streams.n.stores.Synced(args.LeaderCommitIndex)
	return t.checkReplicate()
}

// InstallSnapshot sends a snapshot at the configured rate. Raft calls it on the follower's own
// goroutine, so heartbeats and other followers are not delayed.
func (t *transport) InstallSnapshot(id raft.ServerID, to raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	if err := t.checkReplicate(); err != nil {
		return err
	}
	t.installing.Add(1)
	defer t.installing.Add(-1)
	began := time.Now()
	err := t.NetworkTransport.InstallSnapshot(id, to, args, resp, t.rate.reader(t.streams.n.ctx, data))
	if err == nil && resp.Success {
		// Append an entry after the snapshot, so that the follower detects and replaces any conflicting entries it still has.
		t.streams.n.raft.Barrier(0)
	}
	if s, ok := data.(leaser); ok && err == nil && resp.Success {
		t.retention.add(id, args.Term, time.Since(began), s.Lease())
	}
	return err
}

// Contacted reports whether a server answered an RPC of the given term that was sent at or after
// since.
func (t *transport) Contacted(id raft.ServerID, term uint64, since time.Time) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	c := t.contacts[id]
	return c.term == term && !c.sent.Before(since)
}

// Heard returns when this node, as leader, last sent an RPC that the given server answered. It
// returns the zero time if there was none.
func (n *Node) Heard(server string) time.Time {
	n.transport.mu.Lock()
	defer n.transport.mu.Unlock()
	return n.transport.contacts[raft.ServerID(server)].sent
}

// FollowerLastIndex returns the last log index that a follower reported at the latest contact.
func (t *transport) FollowerLastIndex(id raft.ServerID) uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.contacts[id].last
}

// StartElection makes this node a candidate immediately. The caller must have checked the
// conditions of rule 21, because Raft's TimeoutNow handler checks nothing.
func (t *transport) StartElection(done <-chan struct{}) {
	if t.mayLead() != nil {
		return
	}
	answer := make(chan raft.RPCResponse, 1)
	select {
	case t.local <- raft.RPC{Command: &raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}}, RespChan: answer}:
	case <-done:
		return
	}
	select {
	case <-answer:
	case <-done:
	}
}
