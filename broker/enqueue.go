package broker

import (
	"context"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/leader/proposer"
	"github.com/warrenmq/warren/fsm"
)

// Enqueue appends up to fsm.MaxEnqueued messages to a queue without routing them, so they keep
// their exchange and routing key. It stops at the first message that is refused, and returns how
// many were appended even if it fails. Alarms and rate limits apply as for Publish. A body larger
// than fsm.MaxInlineBody must have been passed to Upload.
func (s *Session) Enqueue(ctx context.Context, queue string, messages []Publication) (int, error) {
	return s.enqueue(ctx, queue, messages, func(c *fsm.Enqueue) fsm.Command { return c })
}

// EnqueueScheduled is like Enqueue, but the messages stay scheduled until their due times, in Unix ms.
func (s *Session) EnqueueScheduled(ctx context.Context, queue string, messages []Publication, due []int64) (int, error) {
	if len(due) != len(messages) {
		return 0, errorf(fsm.PreconditionFailed, "PRECONDITION_FAILED - each message needs one due time")
	}
	return s.enqueue(ctx, queue, messages, func(c *fsm.Enqueue) fsm.Command { return &fsm.EnqueueScheduled{Enqueue: *c, Due: due} })
}

// enqueue is Enqueue with the command that wrap returns.
func (s *Session) enqueue(ctx context.Context, queue string, messages []Publication,
	wrap func(*fsm.Enqueue) fsm.Command) (int, error) {
	if err := s.permit.Queue(auth.Write, queue); err != nil {
		return 0, err
	}
	if len(messages) > fsm.MaxEnqueued {
		return 0, errorf(fsm.PreconditionFailed,
			"PRECONDITION_FAILED - at most %d messages can be enqueued at once", fsm.MaxEnqueued)
	}
	c := &fsm.Enqueue{Queue: queue, Messages: make([]fsm.Publish, len(messages))}
	for i := range messages {
		m := &messages[i]
		if err := s.permit.Publish("", queue, m.Properties); err != nil {
			return 0, s.traceRefusal(&Publication{RoutingKey: queue, Properties: m.Properties}, err)
		}
		c.Messages[i] = fsm.Publish{Vhost: s.Vhost.Number, Exchange: m.Exchange, RoutingKey: m.RoutingKey,
			Properties: m.Properties, Body: m.Body, Upload: m.Upload, Session: s.ID}
	}
	if err := s.admission.Wait(ctx, len(messages)); err != nil {
		return 0, err
	}
	command := wrap(c)
	r, err := s.submissions.CallSubmission(ctx, proposer.Submission{Command: command, Size: fsm.Size(command)})
	for i := range messages {
		if upload := messages[i].Upload; upload != 0 {
			s.uploads.Finish(upload)
		}
	}
	s.countPublishes(int(r.Messages))
	s.meters.Totals.Routed.Add(r.Messages)
	return int(r.Messages), err
}
