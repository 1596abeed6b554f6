package broker

import (
	"context"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/leader/dispatch"
	"github.com/warrenmq/warren/fsm"
)

// DeleteConditions are the guards of DeleteQueueIf. One that fails gives PreconditionFailed.
type DeleteConditions struct {
	Unused  bool   // the queue has no consumers
	Empty   bool   // it has no messages, not even unacknowledged ones
	Preview string // it has no message that is newer than this fsm.QueueInfo.Preview; may be ""

	ignoresUnacked bool // Empty has AMQP's meaning
}

// DeleteQueue deletes a queue and returns the number of ready messages that it had. Deleting a
// queue that does not exist is not an error. As in AMQP, ifEmpty ignores unacknowledged messages.
func (s *Session) DeleteQueue(ctx context.Context, name string, ifUnused, ifEmpty bool) (uint64, error) {
	return s.DeleteQueueIf(ctx, name, DeleteConditions{Unused: ifUnused, Empty: ifEmpty, ignoresUnacked: true})
}

// DeleteQueueIf is like DeleteQueue, with guards that cover all of the queue's messages.
func (s *Session) DeleteQueueIf(ctx context.Context, name string, only DeleteConditions) (_ uint64, err error) {
	defer s.permit.AuditRemoval("queue.delete", name, &err)
	if err := s.permit.Queue(auth.Configure, name); err != nil {
		return 0, err
	}
	if err := s.Settled(ctx); err != nil {
		return 0, err
	}
	info, d, err := s.findQueue(ctx, name)
	if err != nil {
		if AsError(err).Code == fsm.NotFound {
			return 0, nil
		}
		return 0, err
	}
	limit, err := s.limitToPreview(info.Number, only.Preview)
	if err != nil {
		return 0, err
	}
	countsUnacked := only.Empty && !only.ignoresUnacked
	if countsUnacked { // automatic acknowledgements may still be in flight
		if err := s.leadership.system.Wait(ctx); err != nil {
			return 0, err
		}
	}
	if only.Unused {
		unblock, unused := d.BlockJoins()
		if !unused {
			return 0, errorf(fsm.PreconditionFailed,
				"PRECONDITION_FAILED - queue '%s' in vhost '%s' in use", name, s.Vhost.Name)
		}
		defer unblock()
	}
	c := fsm.DeleteQueue{Vhost: s.Vhost.Number, Name: name, Number: info.Number, IfEmpty: only.Empty, Session: ownerOf(s)}
	r, err := s.removeReady(ctx, d, func(unacked []fsm.Run) fsm.Command {
		if !countsUnacked {
			c.Held = unacked
		}
		return limit(c)
	})
	return r.Messages, err
}

// Purge removes the ready messages of a queue and returns their number.
func (s *Session) Purge(ctx context.Context, name string) (uint64, error) {
	removed, _, err := s.PurgePreviewed(ctx, name, "")
	return removed, err
}

// PurgePreviewed is like Purge, but spares the messages that are newer than an fsm.QueueInfo.Preview,
// unless that is "".
func (s *Session) PurgePreviewed(ctx context.Context, name, preview string) (removed, spared uint64, err error) {
	defer s.permit.AuditRemoval("queue.purge", name, &err)
	if err := s.permit.Queue(auth.Read, name); err != nil {
		return 0, 0, err
	}
	if err := s.Settled(ctx); err != nil {
		return 0, 0, err
	}
	info, d, err := s.findQueue(ctx, name)
	if err != nil {
		return 0, 0, err
	}
	if d.IsStream() {
		return 0, 0, notForStreams("queue.purge", d)
	}
	limit, err := s.limitToPreview(info.Number, preview)
	if err != nil {
		return 0, 0, err
	}
	if err := d.Flush(ctx); err != nil {
		return 0, 0, err
	}
	resume := d.ReleaseForPurge()
	defer resume()
	r, err := s.removeReady(ctx, d, func(unacked []fsm.Run) fsm.Command {
		return limit(fsm.Purge{Queue: info.Number, Held: unacked})
	})
	return r.Messages, uint64(r.Routed), err
}

// limitToPreview returns a function that restricts a deletion or a purge to a preview, if there is one.
func (s *Session) limitToPreview(queue uint64, preview string) (func(fsm.Command) fsm.Command, error) {
	if preview == "" {
		return func(c fsm.Command) fsm.Command { return c }, nil
	}
	limit, ok := fsm.LimitToPreview(queue, preview)
	if !ok {
		return nil, errorf(fsm.PreconditionFailed,
			"PRECONDITION_FAILED - upto must be the field of that name in this queue's listing, such as 12.300")
	}
	return limit, resultError(s.machine.CheckFeatureLevel(fsm.Previewed{}))
}

// removeReady applies a command that removes ready messages. The queue's deliveries are suspended
// meanwhile; see Dispatcher.SubmitFrozen.
func (s *Session) removeReady(ctx context.Context, d *dispatch.Dispatcher,
	command func(unacked []fsm.Run) fsm.Command) (fsm.Result, error) {
	done := make(chan fsm.Result, 1)
	if err := d.SubmitFrozen(ctx, s.submissions, 4096, command, func(r fsm.Result) { done <- r }); err != nil {
		return fsm.Result{}, err
	}
	select {
	case r := <-done:
		return r, resultError(r)
	case <-ctx.Done():
		return fsm.Result{}, ctx.Err()
	}
}
