package cluster

import (
	"context"
	"fmt"
	"time"

	"github.com/hashicorp/raft"
)

// Barrier returns nil once this node has applied everything that was committed before the call. A
// follower asks the leader for its applied index first. This allows consistent reads on any node.
func (n *Node) Barrier(ctx context.Context) error {
	for {
		change := n.LeadershipChanged()
		l := n.Leadership()
		var index uint64
		var err error
		switch {
		case l.Local:
			index, err = n.readIndex(ctx)
		case l.Server != "":
			var r reply
			r, err = n.sendRequest(ctx, l.Server, request{Op: opReadIndex})
			index = r.Index
		default:
			err = ErrNoLeader
		}
		if err == nil {
			if n.machine.applied.Load() < index && n.space.State().Refusing {
				return errDiskFull
			}
			if n.machine.waitApplied(index, ctx.Done()) {
				return nil
			}
			return ctx.Err()
		}
		select { // retry: another leader may answer
		case <-change:
		case <-time.After(20 * time.Millisecond):
		case <-ctx.Done():
			return fmt.Errorf("%w (%w)", err, ctx.Err())
		case <-n.stopping:
			return ErrClosed
		}
	}
}

// readIndex returns the index of the last command that this leader has applied, after confirming
// that it is still the leader and has applied all entries of earlier terms. Every entry
// acknowledged before the call is at or below that index.
func (n *Node) readIndex(ctx context.Context) (uint64, error) {
	term := n.raft.CurrentTerm()
	if n.raft.State() != raft.Leader {
		return 0, ErrNotWritten
	}
	if n.barrierTerm.Load() != term {
		if err := n.callRaft(ctx, func() raft.Future { return n.raft.Barrier(0) }); err != nil {
			return 0, err
		}
		n.barrierTerm.Store(term)
	}
	index := n.machine.applied.Load()
	return index, n.VerifyLeader(ctx)
}
