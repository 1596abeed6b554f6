package transport

import (
	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/internal/committed"
)

// A leader sends its marks of committed entries in the field Leader of snapshots and of appends that
// are not pipelined. Replication to a follower always begins with one of those. Raft ignores that field
// if the header names the sender, so older releases are not affected.

// refuseConflict answers an RPC of a leader that lacks entries which this node has applied (rule 34).
// It returns false if there is no such conflict.
func (t *Transport) refuseConflict(rpc *raft.RPC, leader []byte, term uint64, c committed.Claim) bool {
	if t.opt.Committed == nil {
		return false
	}
	err := t.opt.Committed.Check(c, func() bool { return term >= t.opt.Raft().CurrentTerm() })
	if err == nil {
		return false
	}
	rpc.Respond(nil, committed.ErrConflict)
	t.opt.OnConflict(string(leader), err)
	return true
}

// marks returns the value of the field Leader.
func (t *Transport) marks() []byte {
	if t.opt.Committed == nil {
		return nil
	}
	return t.opt.Committed.Encode()
}
