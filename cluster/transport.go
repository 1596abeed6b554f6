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

// rpcTimeout bounds raft's calls; an install may take that much for each 256 KiB.
const rpcTimeout = 5 * time.Second

// maxPool is how many idle connections raft's transport keeps to each server.
const maxPool = 3

var (
	errQuarantined = errors.New("this node is quarantined and takes no part in elections")
	errIncomplete  = errors.New("this node lacks messages and does not stand for election")
	errStalePeer   = errors.New("a node with an older data directory than known takes no part in elections")
)

// transport stands between raft and its network transport. It keeps a quarantined node out of elections (rule 18),
// notes contact with followers for the lease (rule 10), notes what leaders have committed, and is where this node
// tells itself to stand for election (rule 21).
type transport struct {
	*raft.NetworkTransport
	streams   *streams
	heartbeat atomic.Pointer[func(raft.RPC)] // answers heartbeats
	incoming  chan raft.RPC                  // from receive
	rpcs      chan raft.RPC
	now       chan raft.RPC // TimeoutNow to oneself

	quarantined atomic.Bool
	incomplete  atomic.Bool   // its log is whole, its state is not: it votes, and does not serve
	needed      atomic.Bool   // nobody has led for a while: its log may be what the others lack
	heard       atomic.Uint64 // highest commit index a leader has told since the start
	heardTerm   atomic.Uint64 // highest term of an append or install since the start; 0 is none
	installing  atomic.Int32
	rate        rate // of snapshots sent
	followUps   followUps

	mu       sync.Mutex // guards contacts
	contacts map[raft.ServerID]contact
}

// contact is when a call was sent that a follower answered as such, in which term, and where its log ended.
type contact struct {
	term uint64
	sent time.Time
	last uint64
}

func newTransport(nt *raft.NetworkTransport, s *streams) *transport {
	return &transport{NetworkTransport: nt, streams: s, incoming: make(chan raft.RPC), rpcs: make(chan raft.RPC), now: make(chan raft.RPC), contacts: map[raft.ServerID]contact{},
		rate: rate{bytes: s.n.config.SnapshotRate}}
}

var (
	_ raft.Transport   = (*transport)(nil)
	_ raft.WithPreVote = (*transport)(nil)
	_ raft.WithClose   = (*transport)(nil)
)

// Consumer returns where raft takes incoming calls from.
func (t *transport) Consumer() <-chan raft.RPC { return t.rpcs }

// forward passes incoming calls on until done closes.
func (t *transport) forward(done <-chan struct{}) {
	for {
		var rpc raft.RPC
		select {
		case rpc = <-t.incoming:
			if !t.examine(&rpc) {
				continue
			}
		case rpc = <-t.now:
		case <-done:
			return
		}
		select {
		case t.rpcs <- rpc:
		case <-done:
			return
		}
		if _, install := rpc.Command.(*raft.InstallSnapshotRequest); install {
			t.idle() // the next call is examined by what the log has then
		}
	}
}

// SetHeartbeatHandler is called by raft, whose handler answers heartbeats while its main goroutine is busy. At a new term it would also take
// the leadership from that goroutine in the middle of what it does: the entries that a leader is appending would then be those of the next leader's term
// (hashicorp/raft issue 695). So only heartbeats that change nothing go that way.
func (t *transport) SetHeartbeatHandler(answer func(raft.RPC)) {
	heartbeat := t.heartbeats(answer)
	t.heartbeat.Store(&heartbeat)
}

func (t *transport) heartbeats(answer func(raft.RPC)) func(raft.RPC) {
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

// examine reports whether raft shall see an incoming call; else it has answered it.
func (t *transport) examine(rpc *raft.RPC) bool {
	switch r := rpc.Command.(type) {
	case *raft.AppendEntriesRequest:
		t.hear(r.Term, r.LeaderCommitIndex)
		t.trim(r)
	case *raft.InstallSnapshotRequest:
		t.hear(r.Term, r.LastLogIndex)
		if t.decline(rpc, r) {
			return false
		}
	case *raft.RequestVoteRequest:
		if err := t.mayVote(string(r.ID)); err != nil {
			rpc.Respond(&raft.RequestVoteResponse{RPCHeader: r.RPCHeader, Term: r.Term}, err)
			return false
		}
	case *raft.RequestPreVoteRequest:
		if err := t.mayVote(string(r.ID)); err != nil {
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

func (t *transport) hear(term, commit uint64) {
	for old := t.heardTerm.Load(); term > old && !t.heardTerm.CompareAndSwap(old, term); old = t.heardTerm.Load() {
	}
	for old := t.heard.Load(); commit > old && !t.heard.CompareAndSwap(old, commit); old = t.heard.Load() {
	}
}

// mayLead says why this node does not stand for election.
func (t *transport) mayLead() error {
	if t.quarantined.Load() {
		return errQuarantined
	}
	if t.incomplete.Load() && !t.needed.Load() {
		return errIncomplete
	}
	return nil
}

// mayVote says why no votes pass between this node and a peer.
func (t *transport) mayVote(peer string) error {
	if t.quarantined.Load() {
		return errQuarantined
	}
	if t.streams.isStale(peer) {
		return errStalePeer
	}
	return nil
}

func (t *transport) RequestVote(id raft.ServerID, to raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	if err := cmp.Or(t.mayLead(), t.mayVote(string(id))); err != nil {
		return err
	}
	if err := t.alive(func() error { return t.NetworkTransport.RequestVote(id, to, args, resp) }); err != nil {
		return err
	}
	return t.mayVote(string(id)) // what the handshake told counts too
}

func (t *transport) RequestPreVote(id raft.ServerID, to raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	if err := cmp.Or(t.mayLead(), t.mayVote(string(id))); err != nil {
		return err
	}
	if err := t.alive(func() error { return t.NetworkTransport.RequestPreVote(id, to, args, resp) }); err != nil {
		return err
	}
	return t.mayVote(string(id))
}

// alive repeats a call that failed because its connection was dead: raft's transport keeps some to each server, also when the process that
// they led to is gone, and each of them would cost an election.
func (t *transport) alive(call func() error) error {
	for kept := maxPool; ; kept-- {
		err := call()
		if !isDeadConnection(err) || kept == 0 || t.streams.n.ctx.Err() != nil {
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
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, io.ErrClosedPipe) || isReset(err)
}

func (t *transport) TimeoutNow(id raft.ServerID, to raft.ServerAddress, args *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	if err := t.mayVote(string(id)); err != nil {
		return err
	}
	if err := t.streams.reach(string(to)); err != nil { // raft takes no entries until this returns, and Dial waits long for a server that has just died
		return err
	}
	return t.NetworkTransport.TimeoutNow(id, to, args, resp)
}

// AppendEntries notes the contact. Heartbeats come this way; pipelined appends do not, and need not.
func (t *transport) AppendEntries(id raft.ServerID, to raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	sent := time.Now()
	if err := t.prepare(args); err != nil {
		return err
	}
	if err := t.NetworkTransport.AppendEntries(id, to, args, resp); err != nil {
		return err
	}
	t.followUps.heard(id, resp.LastLog)
	if resp.Term <= args.Term {
		t.mu.Lock()
		if c := t.contacts[id]; args.Term > c.term || args.Term == c.term && sent.After(c.sent) {
			t.contacts[id] = contact{args.Term, sent, resp.LastLog}
		}
		t.mu.Unlock()
	}
	return nil
}

// maySend says why a leader sends its followers nothing. In quarantine it leads no more once its lease is over, and the others elect who has
// most of the log; handing leadership over would bring them this node's log first, which lacks something. The only voter leads on, for nobody
// else can.
func (t *transport) maySend() error {
	if t.quarantined.Load() && len(t.streams.n.Voters()) > 1 {
		return errQuarantined
	}
	return nil
}

// prepare is called before entries are sent. It has a follower apply only what this node has synced, too: see leaderLog.
func (t *transport) prepare(args *raft.AppendEntriesRequest) error {
	args.LeaderCommitIndex = t.streams.n.stores.synced(args.LeaderCommitIndex)
	return t.maySend()
}

// InstallSnapshot sends a snapshot at the rate that is set. raft calls it on a goroutine of the follower's own: heartbeats
// and the other followers go on meanwhile.
func (t *transport) InstallSnapshot(id raft.ServerID, to raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	if err := t.maySend(); err != nil {
		return err
	}
	t.installing.Add(1)
	defer t.installing.Add(-1)
	began := time.Now()
	err := t.NetworkTransport.InstallSnapshot(id, to, args, resp, t.rate.reader(t.streams.n.ctx, data))
	if err == nil && resp.Success {
		t.streams.n.raft.Barrier(0) // an entry behind the snapshot, which shows the follower what else it must replace
	}
	if s, ok := data.(*servedSnapshot); ok && err == nil && resp.Success {
		t.followUps.begin(id, args.Term, time.Since(began), s.store.Lease(s.id))
	}
	return err
}

// contacted reports whether a server answered a call of this term that was not sent before a time.
func (t *transport) contacted(id raft.ServerID, term uint64, since time.Time) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	c := t.contacts[id]
	return c.term == term && !c.sent.Before(since)
}

// Heard returns when this node, as the leader, last sent a member a call that was answered; zero when it never did.
func (n *Node) Heard(server string) time.Time {
	n.transport.mu.Lock()
	defer n.transport.mu.Unlock()
	return n.transport.contacts[raft.ServerID(server)].sent
}

// lastLog returns where a follower's log ended at the last contact.
func (t *transport) lastLog(id raft.ServerID) uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.contacts[id].last
}

// standForElection makes this node a candidate at once. The caller has checked everything that rule 21 asks for: the
// handler in raft checks nothing.
func (t *transport) standForElection(done <-chan struct{}) {
	if t.mayLead() != nil {
		return
	}
	answer := make(chan raft.RPCResponse, 1)
	select {
	case t.now <- raft.RPC{Command: &raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}}, RespChan: answer}:
	case <-done:
		return
	}
	select {
	case <-answer:
	case <-done:
	}
}
