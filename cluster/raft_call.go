package cluster

import (
	"context"
	"errors"

	"github.com/hashicorp/raft"
)

// callRaft runs call and waits for its future. It returns early if ctx ends or the node closes,
// which Raft's API does not support itself.
func (n *Node) callRaft(ctx context.Context, call func() raft.Future) error {
	n.calls.Add(1)
	// Check after incrementing: Close cancels n.ctx first and then waits for the counter.
	if n.ctx.Err() != nil {
		n.calls.Add(-1)
		return ErrClosed
	}
	done := make(chan error, 1)
	go func() {
		defer n.calls.Add(-1)
		future := call()
		resolveOnShutdown(future, n.raftStopped)
		done <- future.Error()
	}()
	select {
	case err := <-done:
		if errors.Is(err, raft.ErrRaftShutdown) {
			return ErrClosed
		}
		return err
	case <-ctx.Done():
		return ctx.Err()
	case <-n.ctx.Done():
		return ErrClosed
	}
}
