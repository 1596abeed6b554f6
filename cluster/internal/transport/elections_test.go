package transport

import (
	"net"
	"syscall"
	"testing"
	"testing/iotest"

	"github.com/hashicorp/go-msgpack/v2/codec"
	"github.com/hashicorp/raft"
)

// emptyNode is the Raft state and log of a node that has no entries.
type emptyNode struct {
	RaftState
	Log
}

func (emptyNode) CurrentTerm() uint64         { return 1 }
func (emptyNode) AppliedIndex() uint64        { return 0 }
func (emptyNode) FirstIndex() (uint64, error) { return 0, nil }

func TestRule18QuarantineBlocksInboundElectionRPCs(t *testing.T) {
	var eligibility Eligibility
	eligibility.Quarantined.Store(true)
	tr := &Transport{streams: newTestStreams(t), rpcs: make(chan raft.RPC), opt: Options{
		Raft: func() RaftState { return emptyNode{} }, Log: emptyNode{}, Eligibility: &eligibility,
	}}
	go func() { (<-tr.rpcs).RespChan <- raft.RPCResponse{} }() // answer the no-op RPC that the transport sends before an install
	for _, c := range []any{&raft.RequestVoteRequest{}, &raft.RequestPreVoteRequest{}, &raft.TimeoutNowRequest{}} {
		answer := make(chan raft.RPCResponse, 1)
		if tr.filter(&raft.RPC{Command: c, RespChan: answer}) {
			t.Errorf("%T reached Raft", c)
		} else if r := <-answer; r.Error == nil {
			t.Errorf("%T got the response %v, want an error", c, r.Response)
		}
	}
	for _, c := range []any{&raft.AppendEntriesRequest{}, &raft.InstallSnapshotRequest{}} {
		if !tr.filter(&raft.RPC{Command: c}) {
			t.Errorf("%T did not reach Raft", c)
		}
	}
}

func TestVoteRequestIsRetriedOnlyAfterDeadConnection(t *testing.T) {
	tr := &Transport{streams: newTestStreams(t)}
	for cause, want := range map[error]int{syscall.ECONNRESET: 1 + maxPool, syscall.EPIPE: 1 + maxPool, syscall.ETIMEDOUT: 1} {
		calls := 0
		err := tr.retryDeadConns(func() error {
			calls++
			conn := iotest.ErrReader(&net.OpError{Op: "read", Err: cause})
			return codec.NewDecoder(conn, &codec.MsgpackHandle{}).Decode(new(string))
		})
		if err == nil || calls != want {
			t.Errorf("%v: %d calls, want %d; error %v", cause, calls, want, err)
		}
	}
}
