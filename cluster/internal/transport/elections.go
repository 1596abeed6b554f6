package transport

import (
	"cmp"
	"errors"
	"io"
	"net"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

var (
	errQuarantined = errors.New("this node is quarantined and does not take part in elections")
	errIncomplete  = errors.New("this node has missing messages and cannot run for election")
	errStalePeer   = errors.New("a peer with an outdated data directory cannot take part in elections")
)

// Eligibility holds the conditions that restrict a node's part in elections. The node sets them,
// and the transport enforces them. The zero value imposes no restriction.
type Eligibility struct {
	// Quarantined means that the node has lost log entries or its vote. It neither votes nor runs
	// for election (rule 18).
	Quarantined atomic.Bool
	// Incomplete means that the log is intact but the state lacks messages. The node votes, but
	// runs for election only if Leaderless is set.
	Incomplete atomic.Bool
	// Full means that the node has stopped following the log for lack of disk space. It has the
	// same effect as Incomplete.
	Full atomic.Bool
	// Leaderless means that there has been no leader for a while. A node with missing messages may
	// then run for election, because the other nodes may need its log.
	Leaderless atomic.Bool
}

// CheckLead returns an error if the node may not run for election.
func (e *Eligibility) CheckLead() error {
	if e.Quarantined.Load() {
		return errQuarantined
	}
	if e.Incomplete.Load() && !e.Leaderless.Load() {
		return errIncomplete
	}
	if e.Full.Load() && !e.Leaderless.Load() {
		return errNoSpace
	}
	return nil
}

// checkVote returns an error if this node and the server may not exchange votes.
func (t *Transport) checkVote(server string) error {
	if t.opt.Eligibility.Quarantined.Load() {
		return errQuarantined
	}
	if t.streams.IsStale(server) {
		return errStalePeer
	}
	return nil
}

// admitCandidate makes Raft consider a candidate whose log is longer than this node's, because the
// entry that made it a voter may be among those missing here. Raft would reject it, and without a
// leader this node would never learn better. Only the candidate's configuration decides an election.
//
// Raft uses the header's ID only to look for a voter, and records the vote under its address.
func (t *Transport) admitCandidate(candidate *raft.RPCHeader, lastIndex uint64) {
	r := t.opt.Raft()
	if lastIndex <= r.LastIndex() {
		return
	}
	for _, s := range r.GetConfiguration().Configuration().Servers {
		if s.Suffrage == raft.Voter {
			candidate.ID = []byte(s.ID)
			return
		}
	}
}

// RequestVote sends a vote request, unless either node is excluded from elections.
func (t *Transport) RequestVote(id raft.ServerID, to raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	if err := cmp.Or(t.opt.Eligibility.CheckLead(), t.checkVote(string(id))); err != nil {
		return err
	}
	if err := t.retryDeadConns(func() error { return t.NetworkTransport.RequestVote(id, to, args, resp) }); err != nil {
		return err
	}
	// Check again: the handshake may have revealed an outdated data directory.
	return t.checkVote(string(id))
}

// RequestPreVote sends a pre-vote request, unless either node is excluded from elections.
func (t *Transport) RequestPreVote(id raft.ServerID, to raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	if err := cmp.Or(t.opt.Eligibility.CheckLead(), t.checkVote(string(id))); err != nil {
		return err
	}
	if err := t.retryDeadConns(func() error { return t.NetworkTransport.RequestPreVote(id, to, args, resp) }); err != nil {
		return err
	}
	return t.checkVote(string(id))
}

// retryDeadConns repeats an RPC that failed on a dead pooled connection. Raft's transport keeps
// pooled connections after the peer's process has exited, and each would otherwise make one
// election fail.
func (t *Transport) retryDeadConns(call func() error) error {
	for retries := maxPool; ; retries-- {
		err := call()
		if !isDeadConnection(err) || retries == 0 || t.streams.ctx.Err() != nil {
			return err
		}
		t.ResumeAppends() // a restarted follower needs the commit index
	}
}

// isDeadConnection reports whether a call failed because the connection had been closed, by the
// peer or after the removal of its CA.
func isDeadConnection(err error) bool {
	var codecError interface{ Cause() error } // go-msgpack's errors have no Unwrap
	if errors.As(err, &codecError) {
		return isDeadConnection(codecError.Cause())
	}
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) ||
		errors.Is(err, io.ErrClosedPipe) || errors.Is(err, net.ErrClosed) || isConnReset(err)
}

// TimeoutNow asks a follower to take over leadership, unless either node is excluded from
// elections.
func (t *Transport) TimeoutNow(id raft.ServerID, to raft.ServerAddress, args *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	if err := t.checkVote(string(id)); err != nil {
		return err
	}
	// Check first that the server is reachable. Raft accepts no entries until this call returns,
	// and Dial would keep retrying a server that has just crashed.
	var unreachable error
	err := t.retryDeadConns(func() error {
		if unreachable = t.streams.probe(string(to), t.roundTrip(id)); unreachable != nil {
			return nil // the probe used a new connection, so there is nothing to retry
		}
		return t.NetworkTransport.TimeoutNow(id, to, args, resp)
	})
	return cmp.Or(unreachable, err)
}

// StartElection makes this node a candidate immediately. The caller must have checked the
// conditions of rule 21, because Raft's TimeoutNow handler checks nothing.
func (t *Transport) StartElection(done <-chan struct{}) {
	if t.opt.Eligibility.CheckLead() != nil {
		return
	}
	answer := make(chan raft.RPCResponse, 1)
	select {
	case t.local <- raft.RPC{Command: &raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}},
		RespChan: answer}:
	case <-done:
		return
	}
	select {
	case <-answer:
	case <-done:
	}
}
