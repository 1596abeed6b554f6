package broker

import (
	"context"
	"time"

	"github.com/warrenmq/warren/broker/internal/connio"
	"github.com/warrenmq/warren/broker/internal/dispatch"
	"github.com/warrenmq/warren/fsm"
)

// awaitRepair is called by a request that found a queue corrupt. It returns nil after a repair
// attempt, when reading again may succeed. It returns an error if the leadership ended, the wait
// timed out or there is no other node.
func (l *leadership) awaitRepair(ctx context.Context, queue, vhost string, cause error) error {
	if !l.broker.repairer.HasPeers() {
		return corruptionError(queue, vhost, cause)
	}
	waiting, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(l.context, cancel)()
	switch {
	case l.broker.repairer.Await(waiting):
		return nil
	case ctx.Err() != nil:
		return ctx.Err()
	case l.context.Err() != nil:
		return errNotLeader()
	}
	return corruptionError(queue, vhost, cause)
}

func corruptionError(queue, vhost string, cause error) error {
	return errorf(fsm.InternalError, "INTERNAL_ERROR - queue '%s' in vhost '%s' is corrupt: %v", queue, vhost, cause)
}

// readKept calls Machine.ReadKept, and retries once after a repair if the messages are corrupt.
func (l *leadership) readKept(ctx context.Context, q fsm.QueueInfo, from, upto uint64, count,
	bytes int) (kept []fsm.Kept, next uint64, err error) {
	for tried := false; ; tried = true {
		kept, next, cause := l.broker.machine.ReadKept(q.Number, from, upto, count, bytes)
		switch {
		case cause == nil:
			return kept, next, nil
		case tried:
			return nil, 0, corruptionError(q.Name, q.Vhost, cause)
		}
		if err := l.awaitRepair(ctx, q.Name, q.Vhost, cause); err != nil {
			return nil, 0, err
		}
	}
}

// readWithBudget calls readKept once the next message fits in the output budget. It returns the
// reserved bytes, which the caller releases when it no longer needs the messages.
func (l *leadership) readWithBudget(ctx context.Context, q fsm.QueueInfo, from, upto uint64,
	count int) (kept []fsm.Kept, next uint64, reserved int, err error) {
	for {
		reserved = l.broker.machine.NextKeptSize(q.Number, from)
		if l.broker.outgoing.ReserveFor(q.Number, reserved) {
			break
		}
		if err := l.awaitBudgetRetry(ctx); err != nil {
			return nil, 0, 0, err
		}
	}
	if kept, next, err = l.readKept(ctx, q, from, upto, count, dispatch.ReadAheadBytes); err != nil {
		l.broker.outgoing.Release(reserved)
	}
	return kept, next, reserved, err
}

// awaitBudgetRetry waits until a refused reservation of the output budget should be retried.
func (l *leadership) awaitBudgetRetry(ctx context.Context) error {
	select {
	case <-time.After(connio.ReserveRetry):
		return nil
	case <-l.context.Done():
		return errNotLeader()
	case <-ctx.Done():
		return ctx.Err()
	}
}

// State returns the state machine for reading, once it reflects the session's earlier requests and
// everything confirmed to any client. It checks no permission.
func (s *Session) State(ctx context.Context) (*fsm.Machine, error) {
	return s.leadership.broker.machine, s.readBarrier(ctx)
}
