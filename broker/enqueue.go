package broker

import (
	"context"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/proposer"
	"github.com/warrenmq/warren/fsm"
)

// Enqueue appends up to fsm.MaxEnqueued messages to a queue without routing them, so they keep
// their exchange and routing key. It stops at the first message that is refused, and returns how
// many were appended even if it fails. Alarms and rate limits apply as for Publish. A body larger
// than fsm.MaxInlineBody must have been passed to Upload.
func (s *Session) Enqueue(ctx context.Context, queue string, messages []Publication) (int, error) {
	if err := s.permitQueue(auth.Write, queue); err != nil {
		return 0, err
	}
	if len(messages) > fsm.MaxEnqueued {
		return 0, errorf(fsm.PreconditionFailed,
			"PRECONDITION_FAILED - at most %d messages can be enqueued at once", fsm.MaxEnqueued)
	}
	c := &fsm.Enqueue{Queue: queue, Messages: make([]fsm.Publish, len(messages))}
	for i := range messages {
		m := &messages[i]
		if err := s.PermitPublish(&Publication{RoutingKey: queue, Properties: m.Properties}); err != nil {
			return 0, err
		}
		c.Messages[i] = fsm.Publish{Vhost: s.Vhost.Number, Exchange: m.Exchange, RoutingKey: m.RoutingKey,
			Properties: m.Properties, Body: m.Body, Upload: m.Upload, Session: s.ID}
	}
	if err := s.waitForFlow(ctx); err != nil {
		return 0, err
	}
	if err := s.waitForRate(ctx, len(messages)); err != nil {
		return 0, err
	}
	r, err := s.submissions.CallSubmission(ctx, proposer.Submission{Command: c, Size: fsm.Size(c)})
	s.countPublishes(int(r.Messages))
	s.meters.totals.routed.Add(r.Messages)
	return int(r.Messages), err
}

// Upload writes m's body to the log in parts if it is larger than fsm.MaxInlineBody, and changes m
// to refer to them. The parts are kept until m is published or the session is closed.
func (s *Session) Upload(ctx context.Context, m *Publication) error {
	if len(m.Body) <= fsm.MaxInlineBody {
		return nil
	}
	if err := s.permitUpload(); err != nil {
		return err
	}
	if err := s.waitForFlow(ctx); err != nil {
		return err
	}
	s.markOwner()
	p := fsm.Publish{Body: m.Body}
	m.Upload, m.Body = operatorUpload|s.moveUploads.Add(1), nil
	return s.submissions.SendParts(ctx, &p, s.ID, m.Upload)
}
