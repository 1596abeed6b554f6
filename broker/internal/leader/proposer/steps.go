package proposer

import (
	"context"

	"github.com/warrenmq/warren/fsm"
)

type operationKey struct{}

// WithOperation returns a context that sets Submission.Operation for the command that is submitted
// with it to the queue of a resumable session. Other queues ignore it.
func WithOperation(ctx context.Context, op uint64) context.Context {
	return context.WithValue(ctx, operationKey{}, op)
}

// numberFrom sets the operation of a request's command from its context.
func (q *Queue) numberFrom(ctx context.Context, subs []Submission) {
	if q.owner.Progress != nil && len(subs) == 1 && subs[0].Operation == 0 {
		subs[0].Operation, _ = ctx.Value(operationKey{}).(uint64)
	}
}

// appendSteps lists which commands of an entry are operations of resumable sessions.
func appendSteps(steps []fsm.Step, pr *proposal, cut []Submission) []fsm.Step {
	for i := range cut {
		op, session := cut[i].Operation, &pr.waiters[i].queue.owner.Session
		if op == 0 {
			continue
		}
		if n := len(steps); n > 0 {
			last := &steps[n-1]
			if last.Session == *session && last.First+uint64(last.Count) == op && int(last.Command+last.Count) == i {
				last.Count++
				continue
			}
		}
		steps = append(steps, fsm.Step{Session: *session, First: op, Command: uint32(i), Count: 1})
	}
	return steps
}

// progress is a call of Owner.Progress that is due.
type progress struct {
	queue    *Queue
	finished uint64
}
