package broker

import (
	"context"
	"log/slog"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/fsm"
)

// SetPaused pauses or resumes the deliveries of a queue, whatever its state was. No delivery starts
// after a pause has returned. A stream is refused with PreconditionFailed.
func (s *Session) SetPaused(ctx context.Context, queue string, paused bool) (err error) {
	action := "queue.resume"
	if paused {
		action = "queue.pause"
	}
	defer s.permit.Audit(action, &err, slog.String("vhost", s.Vhost.Name), slog.String("name", queue))
	if err := s.permit.Queue(auth.Configure, queue); err != nil {
		return err
	}
	q, _, err := s.findDispatcher(ctx, queue)
	if err != nil {
		return err
	}
	c := fsm.PauseQueue{Queue: q.Number, Paused: paused}
	if err := resultError(s.machine.Check(c)); err != nil {
		return err
	}
	_, err = s.submissions.Call(ctx, c)
	return err
}
