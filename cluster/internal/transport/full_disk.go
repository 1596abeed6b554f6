package transport

import (
	"errors"
	"time"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/internal/space"
)

// errNoSpace refuses an append. The leader recognizes its text, which therefore must not change.
var errNoSpace = errors.New("this node's disk is full")

const (
	// spaceProbeInterval is the time between the empty appends to a follower that refuses entries.
	spaceProbeInterval = 100 * time.Millisecond
	// smallAppendsFor is how long a follower gets small appends after it has refused one.
	smallAppendsFor = 10 * time.Second
	// entryOverhead is roughly the bytes that an entry takes in the log besides its data.
	entryOverhead = 64
)

func isNoSpace(err error) bool { return err != nil && err.Error() == errNoSpace.Error() }

// refuseWithoutSpace answers an append that the disk does not take, and removes its entries. Raft
// still gets the rest, so that it applies the committed entries that it already has.
func (t *Transport) refuseWithoutSpace(rpc *raft.RPC, r *raft.AppendEntriesRequest) {
	if t.opt.Admit == nil || isHeartbeat(r) || r.Term < t.opt.Raft().CurrentTerm() {
		return
	}
	var a space.Append
	for i, e := range r.Entries {
		size := uint64(len(e.Data)) + entryOverhead
		a.Total += size
		if i == 0 {
			a.First = size
		}
		if e.Index <= r.LeaderCommitIndex || e.Term < r.Term {
			a.Missed += size
		}
	}
	if !t.opt.Admit(a) {
		rpc.Respond(&raft.AppendEntriesResponse{}, errNoSpace)
		r.Entries, rpc.RespChan = nil, make(chan raft.RPCResponse, 1)
	}
}

// AppendEntries sends a heartbeat or an append that is not pipelined. While the follower lacks disk
// space, it waits and sends only empty appends. Raft would read and send the entries again and
// again, and then need up to 10 s to notice that the follower takes them.
//
// It may shorten args.Entries, from which Raft takes the follower's progress.
func (t *Transport) AppendEntries(id raft.ServerID, to raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if time.Since(t.contact(id).lackedSpace) < smallAppendsFor {
		args.Entries = smallPrefix(args.Entries)
	}
	err := t.sendAppend(id, to, args, resp)
	for isNoSpace(err) && len(args.Entries) > 0 {
		half := smallPrefix(args.Entries[:len(args.Entries)/2])
		args.Entries = nil
		if err = t.sendAppend(id, to, args, resp); err == nil && len(half) > 0 { // fewer entries fit
			args.Entries = half
			err = t.sendAppend(id, to, args, resp)
		}
	}
	for isNoSpace(err) && t.replicatesTo(id, args.Term) {
		select {
		case <-time.After(spaceProbeInterval):
			err = t.sendAppend(id, to, args, resp)
		case <-t.streams.ctx.Done():
			return err
		}
	}
	return err
}

// smallPrefix returns the entries that fit in space.SmallAppend, but at least the first.
func smallPrefix(entries []*raft.Log) []*raft.Log {
	size := 0
	for i, e := range entries {
		size += len(e.Data) + entryOverhead
		if i > 0 && size > space.SmallAppend {
			return entries[:i]
		}
	}
	return entries
}

// replicatesTo reports whether this node still leads in the term, and the server is a member.
func (t *Transport) replicatesTo(id raft.ServerID, term uint64) bool {
	return t.leads(term) && t.streams.opt.Membership.IsMember(string(id))
}
