package dispatch

import (
	"context"

	"github.com/warrenmq/warren/broker/internal/proposer"
	"github.com/warrenmq/warren/fsm"
)

// Freeze suspends deliveries until Thaw. Call it before submitting a command that removes ready
// messages or may cause their removal. It waits for a disk read in progress, which would otherwise
// delay all confirms when the command is cut.
func (d *Dispatcher) Freeze() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.frozen++
	d.dropAllReadAhead()
}

// UnackedRuns returns the unacknowledged messages that are not being requeued. Call it on a frozen
// dispatcher when the command is cut.
func (d *Dispatcher) UnackedRuns() []fsm.Run {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.unacked.runs(&d.requeuing)
}

// Thaw undoes one Freeze. It does not block.
func (d *Dispatcher) Thaw() {
	d.mu.Do(func() {
		d.frozen--
		d.thaws++
		d.Wake()
	})
}

// Thaws returns the number of freezes that have ended.
func (d *Dispatcher) Thaws() int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.thaws
}

// SubmitFrozen submits a command that removes ready messages to q, without waiting for its result.
// command is called with the unacknowledged messages when the entry is cut, and nothing is
// delivered until the result arrives (rule 3). size is the command's estimated size in bytes.
func (d *Dispatcher) SubmitFrozen(ctx context.Context, q *proposer.Queue, size int,
	command func(unacked []fsm.Run) fsm.Command, done func(fsm.Result)) error {
	d.Freeze()
	err := q.Submit(ctx, true, proposer.Submission{
		Size:    size,
		Prepare: func() fsm.Command { return command(d.UnackedRuns()) },
		Done: proposer.CompleterFunc(func(r fsm.Result) {
			d.Thaw()
			done(r)
		}),
	})
	if err != nil {
		d.Thaw()
	}
	return err
}
