package browse

import (
	"context"
	"time"

	"github.com/warrenmq/warren/broker/internal/format/convert"
	"github.com/warrenmq/warren/broker/internal/format/failure"
	"github.com/warrenmq/warren/broker/internal/internode/repair"
	"github.com/warrenmq/warren/broker/internal/leader/dispatch"
	"github.com/warrenmq/warren/broker/internal/leader/proposer"
	"github.com/warrenmq/warren/broker/internal/limit/connio"
	"github.com/warrenmq/warren/fsm"
)

// Limits of one peek, and of one step of a move.
const (
	MaxScanned      = 100_000  // messages
	MaxScannedBytes = 64 << 20 // approximate body bytes
)

// Reader reads messages within the output budget, and waits for the repair of corrupt ones. Safe for
// concurrent use.
type Reader struct {
	Machine    *fsm.Machine
	Repairer   *repair.Repairer
	Outgoing   *connio.Budget
	Leadership context.Context // ends with the leadership

	unexpanded bool // see Source.KeepStreamEncoding
}

// AwaitRepair is called by a request that found a queue corrupt. It returns nil after a repair
// attempt, when reading again may succeed. It returns an error if the leadership ended, the wait
// timed out or there is no other node.
func (r *Reader) AwaitRepair(ctx context.Context, queue, vhost string, cause error) error {
	if !r.Repairer.HasPeers() {
		return CorruptionError(queue, vhost, cause)
	}
	waiting, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(r.Leadership, cancel)()
	switch {
	case r.Repairer.Await(waiting):
		return nil
	case ctx.Err() != nil:
		return ctx.Err()
	case r.Leadership.Err() != nil:
		return proposer.NotLeaderError()
	}
	return CorruptionError(queue, vhost, cause)
}

// CorruptionError returns the error for a queue whose messages cannot be read.
func CorruptionError(queue, vhost string, cause error) error {
	return failure.Errorf(fsm.InternalError, "INTERNAL_ERROR - queue '%s' in vhost '%s' is corrupt: %v", queue, vhost, cause)
}

// Batch is the result of a Read.
type Batch struct {
	Kept     []fsm.Kept
	Corrupt  []uint64 // ascending sequences of the messages that Kept omits because no node can read them
	Next     uint64   // see Machine.ReadKept
	Reserved int      // bytes that the caller releases when it no longer needs the messages
}

// readKept calls Machine.ReadKept, and retries once after a repair if the messages are corrupt.
func (r *Reader) readKept(ctx context.Context, q fsm.QueueInfo, from, upto uint64, count int) (Batch, error) {
	for tried := false; ; tried = true {
		kept, next, cause := r.Machine.ReadKept(q.Number, from, upto, count, dispatch.ReadAheadBytes)
		for i := 0; i < len(kept) && !r.unexpanded; i++ {
			convert.Expand(&kept[i].Message, q.Name)
		}
		switch corrupt := dispatch.Unrepairable(r.Repairer.Unrepairable).Skippable(cause); {
		case cause == nil:
			return Batch{Kept: kept, Next: next}, nil
		case corrupt != nil:
			if !r.Repairer.HasPeers() {
				r.Repairer.Await(ctx) // logs the files, which are forgotten if the caller deletes the messages
			}
			return Batch{Kept: kept, Corrupt: corrupt.Sequences, Next: next}, nil
		case tried:
			return Batch{}, CorruptionError(q.Name, q.Vhost, cause)
		}
		if err := r.AwaitRepair(ctx, q.Name, q.Vhost, cause); err != nil {
			return Batch{}, err
		}
	}
}

// Read calls Machine.ReadKept once the next message fits in the output budget.
func (r *Reader) Read(ctx context.Context, q fsm.QueueInfo, from, upto uint64, count int) (Batch, error) {
	reserved := r.Machine.NextKeptSize(q.Number, from)
	for ; !r.Outgoing.ReserveFor(q.Number, reserved); reserved = r.Machine.NextKeptSize(q.Number, from) {
		if err := r.awaitBudgetRetry(ctx); err != nil {
			return Batch{}, err
		}
	}
	b, err := r.readKept(ctx, q, from, upto, count)
	if err != nil {
		r.Outgoing.Release(reserved)
		return b, err
	}
	b.Reserved = reserved
	return b, nil
}

// awaitBudgetRetry waits until a refused reservation of the output budget should be retried.
func (r *Reader) awaitBudgetRetry(ctx context.Context) error {
	select {
	case <-time.After(connio.ReserveRetry):
		return nil
	case <-r.Leadership.Done():
		return proposer.NotLeaderError()
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Release frees the bytes that Read reserved.
func (r *Reader) Release(reserved int) { r.Outgoing.Release(reserved) }
