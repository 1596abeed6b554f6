package transport

import (
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

var (
	errStalled  = errors.New("this node's disk is stalled")
	errResigned = errors.New("this node has resigned as the leader because its disk is stalled")
)

// DiskState lets the transport act for Raft while Raft's main goroutine waits for a stalled disk
// (rule 19). The zero value describes a disk that responds. It is safe for concurrent use.
type DiskState struct {
	// Stalled means that the node refuses to take over leadership, and that the transport answers
	// the heartbeats of a new leader.
	Stalled atomic.Bool

	resigned atomic.Uint64 // the last term in which this node resigned

	mu     sync.Mutex // guards term and leader
	term   uint64
	leader string
}

// Resign stops all replication and heartbeats for the rest of a term that this node leads.
func (d *DiskState) Resign(term uint64) { d.resigned.Store(term) }

// HasResigned reports whether Resign was last called for the term.
func (d *DiskState) HasResigned(term uint64) bool { return term != 0 && d.resigned.Load() == term }

// NewLeader returns the latest leader whose heartbeat the transport answered in Raft's place. The
// term is 0 if there was none.
func (d *DiskState) NewLeader() (term uint64, server string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.term, d.leader
}

// follow records a leader, and returns false if a later one is known.
func (d *DiskState) follow(term uint64, server string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if term < d.term {
		return false
	}
	d.term, d.leader = term, server
	return true
}

// deliverStalled handles an inbound RPC during a stall. It returns false if the RPC should take the
// usual path.
func (t *Transport) deliverStalled(rpc raft.RPC) bool {
	if !t.Disk.Stalled.Load() {
		return false
	}
	switch r := rpc.Command.(type) {
	case *raft.TimeoutNowRequest:
		// Raft would start the election after the stall, and depose a healthy leader.
		rpc.Respond(&raft.TimeoutNowResponse{}, errStalled)
		return true
	case *raft.AppendEntriesRequest:
		if isHeartbeat(r) {
			return t.answerNewLeader(rpc, r)
		}
		// The leader resends unanswered entries on a new connection, so the copies would pile up.
		abandoned := time.NewTimer(rpcTimeout)
		defer abandoned.Stop()
		select {
		case t.incoming <- rpc:
		case <-abandoned.C:
			rpc.Respond(&raft.AppendEntriesResponse{}, errStalled)
		case <-t.streams.ctx.Done():
			rpc.Respond(&raft.AppendEntriesResponse{}, raft.ErrTransportShutdown)
		}
		return true
	}
	return false
}

// answerNewLeader answers a heartbeat of a term that Raft cannot store yet, so that the leader
// keeps serving the clients that this node relays. The answer acknowledges no entry. It states only
// that this node has not voted in a later term, which holds because Raft raises its term first.
func (t *Transport) answerNewLeader(rpc raft.RPC, heartbeat *raft.AppendEntriesRequest) bool {
	r := t.opt.Raft()
	if heartbeat.Term <= r.CurrentTerm() || !t.Disk.follow(heartbeat.Term, string(heartbeat.ID)) {
		return false
	}
	rpc.Respond(&raft.AppendEntriesResponse{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax},
		Term: heartbeat.Term, LastLog: r.LastIndex(), Success: true}, nil)
	return true
}
