package transport

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// stalledNode is an empty node whose last index can be read.
type stalledNode struct{ emptyNode }

func (stalledNode) LastIndex() uint64 { return 0 }

// A leader counts an answered heartbeat towards its lease, even if Raft has not stored its term.
func TestPreVoteIsDeniedAfterAnsweringNewLeader(t *testing.T) {
	tr := &Transport{streams: &Streams{}, opt: Options{Raft: func() RaftState { return stalledNode{} },
		Eligibility: &Eligibility{}, HeartbeatTimeout: time.Hour}}
	tr.Disk.Stalled.Store(true)
	answers := make(chan raft.RPCResponse, 1)
	must(t, tr.Deliver(raft.RPC{Command: &raft.AppendEntriesRequest{Term: 2}, RespChan: answers}))
	if r := <-answers; !r.Response.(*raft.AppendEntriesResponse).Success {
		t.Fatal("the heartbeat was rejected")
	}
	if tr.filter(&raft.RPC{Command: &raft.RequestPreVoteRequest{Term: 3}, RespChan: answers}) {
		t.Error("the pre-vote request reached Raft, which knows no leader and would grant it")
	}
}
