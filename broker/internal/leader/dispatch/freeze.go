package dispatch

import (
	"context"

	"github.com/warrenmq/warren/broker/internal/leader/proposer"
	"github.com/warrenmq/warren/fsm"
)

// Freeze suspends deliveries until Thaw. Call it before submitting a command that removes ready
// messages or may cause their removal. It waits for any disk read in progress. Otherwise the
// proposer would wait for that read while building the command, which would delay all confirms.
func (d *Dispatcher) Freeze() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.frozen++
	d.dropAllReadAhead()
}

// UnackedRuns returns the unacknowledged messages that are not being requeued. Call it between
// Freeze and Thaw, while building the command for its log entry.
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

// Thaws returns how often Thaw was called. A change shows that deliveries were suspended meanwhile.
func (d *Dispatcher) Thaws() int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.thaws
}

// SubmitFrozen submits a command that removes ready messages, using the submission queue q, and
// does not wait for its result. When the log entry is assembled, the function command is called
// with the unacknowledged messages. Nothing is delivered until the result arrives (rule 3). size is
// the command's estimated size in bytes. command is first called with nil, to estimate its cost.
func (d *Dispatcher) SubmitFrozen(ctx context.Context, q *proposer.Queue, size int,
	command func(unacked []fsm.Run) fsm.Command, done func(fsm.Result)) error {
	d.Freeze()
	err := q.Submit(ctx, true, proposer.Submission{
		Size:    size,
		Command: command(nil),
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
