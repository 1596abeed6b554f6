package transport

import (
	"io"

	"github.com/hashicorp/raft"
)

// When a response is lost, the leader resends entries that the follower already has. If the
// follower has compacted them into a snapshot, Raft rejects the append, and the leader sends its
// own snapshot repeatedly. Each install would roll the follower back to an older state and
// configuration and remove entries that it has acknowledged.
//
// Applied entries are committed, so every later leader has the same ones (Raft paper, section
// 5.4.3). The code in this file therefore skips them without comparing or installing anything.

// trimAppend removes from an append the entries that this node has applied and compacted. It also
// caps the commit index at the end of the append (Raft paper, figure 2), because the local log may
// diverge after that point.
func (t *Transport) trimAppend(r *raft.AppendEntriesRequest) {
	end := r.PrevLogEntry
	if len(r.Entries) > 0 {
		end = r.Entries[len(r.Entries)-1].Index
	}
	r.LeaderCommitIndex = min(r.LeaderCommitIndex, end)
	applied := t.opt.Raft().AppliedIndex()
	first, err := t.opt.Log.FirstIndex()
	if err != nil || end == 0 || first > 0 && (first <= r.PrevLogEntry || r.PrevLogEntry > applied) {
		return
	}
	// The log is empty, but Raft may still have a cached last index from before it was emptied.
	// Force a mismatch, because no stored entry backs that index.
	if r.PrevLogEntry > applied {
		r.PrevLogTerm = 0
		return
	}
	cachedLast := t.opt.Raft().LastIndex()
	missing := first == 0 && cachedLast > applied
	t.opt.Log.SetMissingTail(missing)
	if missing {
		t.streams.opt.Logger.Warn("log entries are missing; the leader will resend them",
			"after", applied, "up_to", cachedLast)
	}
	r.PrevLogEntry, r.PrevLogTerm = 0, 0
	for len(r.Entries) > 0 && r.Entries[0].Index <= applied {
		r.Entries = r.Entries[1:]
	}
}

// skipInstall acknowledges and discards a snapshot whose entries this node already has, so that the
// leader continues after it. It returns false if Raft should install the snapshot.
func (t *Transport) skipInstall(rpc *raft.RPC, r *raft.InstallSnapshotRequest) bool {
	if !t.waitIdle() || t.opt.Raft().CurrentTerm() > r.Term || !t.hasEntry(r.LastLogIndex, r.LastLogTerm) {
		return false
	}
	data, answer := rpc.Reader, *rpc
	return t.streams.opt.Spawn(func() {
		_, err := io.Copy(io.Discard, data)
		answer.Respond(&raft.InstallSnapshotResponse{RPCHeader: r.RPCHeader, Term: r.Term, Success: err == nil}, err)
	})
}

// hasEntry reports whether an entry, and therefore every earlier one, is applied or durably stored
// in the local log.
func (t *Transport) hasEntry(index, term uint64) bool {
	if index <= t.opt.Raft().AppliedIndex() {
		return true
	}
	return t.opt.Log.HasDurableEntry(index, term)
}

// waitIdle returns true once Raft has finished the RPCs passed to it earlier, such as an append
// waiting for a slow disk. It returns false if the node closes first.
func (t *Transport) waitIdle() bool {
	done := t.streams.ctx.Done()
	answer := make(chan raft.RPCResponse, 1)
	// Raft rejects an append of term 0 immediately and without side effects.
	noop := &raft.AppendEntriesRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}}
	select {
	case t.rpcs <- raft.RPC{Command: noop, RespChan: answer}:
	case <-done:
		return false
	}
	select {
	case <-answer:
		return true
	case <-done:
		return false
	}
}
