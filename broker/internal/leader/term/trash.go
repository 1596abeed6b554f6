package term

import (
	"context"
	"math"
	"time"

	"github.com/warrenmq/warren/fsm"
)

// The trash may use these fractions of the least spare disk space and of the smallest memory budget.
const (
	trashDiskDivisor   = 4
	trashMemoryDivisor = 20
	alarmEntryDivisor  = 100 // of the budget, for each entry during a memory alarm
)

const trashInterval = time.Second

// spareNode is a Node that can ask the members for their spare resources.
type spareNode interface {
	LeastSpare(ctx context.Context) (diskBytes uint64, memoryFull bool)
}

// BoundTrash deletes the entries of the trash that have ended or do not fit, until ctx ends. It does
// nothing while paused reports true.
func (d *Duties) BoundTrash(ctx context.Context, paused func() bool) {
	tick := time.NewTicker(trashInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		if paused() || d.Machine.TrashTotals().Entries == 0 {
			continue
		}
		bounds := d.trashBounds(ctx)
		for _, c := range d.Machine.TrashExcess(d.Clock.Now(), bounds) {
			r, err := d.System.Call(ctx, c) // the next round repeats a failed command
			if err == nil && r.Routed > 0 && c.Cause != fsm.TrashEnded {
				d.Logger.Warn("deleted trash entries early", "cause", c.Cause.String(), "entries", r.Routed,
					"messages", r.Messages, "max_stored_bytes", bounds.Stored, "max_memory_bytes", bounds.Memory)
			}
		}
	}
}

func (d *Duties) trashBounds(ctx context.Context) fsm.TrashBounds {
	b := fsm.TrashBounds{Stored: math.MaxInt64, Memory: math.MaxInt64, EntryMemory: math.MaxInt64}
	_, budget := d.SmallestBudget()
	if budget > 0 {
		b.Memory = budget / trashMemoryDivisor
	}
	if node, ok := d.Node.(spareNode); ok {
		ctx, cancel := context.WithTimeout(ctx, trashInterval)
		defer cancel()
		spare, memoryFull := node.LeastSpare(ctx)
		if b.Stored = spare / trashDiskDivisor; memoryFull {
			b.EntryMemory = budget / alarmEntryDivisor
		}
	}
	return b
}

// TrashBounds returns a function that asks the members for the bounds that BoundTrash would apply.
func (d *Duties) TrashBounds(ctx context.Context) func() fsm.TrashBounds {
	return func() fsm.TrashBounds { return d.trashBounds(ctx) }
}
