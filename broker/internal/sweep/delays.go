package sweep

import (
	"context"
	"time"

	"github.com/warrenmq/warren/broker/internal/dispatch"
	"github.com/warrenmq/warren/fsm"
)

// releaseDelayed routes the delayed messages that are due. An fsm.Release command carries each
// message to the queues that it is routed to at that time. Only due messages are read, in bounded
// steps, so that a busy vhost does not delay the others.
func (s *Sweeper) releaseDelayed(ctx context.Context, now int64, due []uint64) (r round) {
	rests := map[uint64]time.Duration{} // by vhost: how long its queues rest if they are still due
	for _, number := range due {
		d := s.env.Machine.Deadlines(number)
		if _, done := rests[d.Vhost]; !done && d.Release != 0 && d.Release <= now {
			released, err := s.releaseBatch(ctx, d.Vhost, now)
			r.handled += int(released)
			switch {
			case err != nil:
				s.env.Logger.Error("failed to read delayed messages; they stay delayed until the read succeeds or another node repairs them",
					"vhost", d.Vhost, "error", err)
				rests[d.Vhost] = corruptionRetry
			case released == 0:
				rests[d.Vhost] = overdueInterval
			default:
				rests[d.Vhost] = 0
			}
			d.Release = s.env.Machine.Deadlines(number).Release
		}
		notBefore := int64(0)
		if d.Release != 0 && d.Release <= now {
			notBefore = now + rests[d.Vhost].Milliseconds()
			r.backlog = r.backlog || notBefore == now
		}
		s.release.finish(number, d.Release, notBefore)
	}
	return r
}

// releaseBatch routes one batch of a vhost's due messages in order of due time, and waits until
// that is applied. It returns their number and any read error.
func (s *Sweeper) releaseBatch(ctx context.Context, vhost uint64, now int64) (released uint64, err error) {
	due, err := s.env.Machine.ReadDue(vhost, now, releaseStep, dispatch.ReadAheadBytes)
	if err != nil {
		return 0, err
	}
	results := make(chan fsm.Result, len(due))
	for i := range due {
		if err := s.submitMessage(ctx, &due[i].Message, func(p fsm.Publish) fsm.Command {
			return &fsm.Release{Queue: due[i].Queue, Sequence: due[i].Sequence, Message: p}
		}, func(r fsm.Result) { results <- r }); err != nil {
			return 0, nil // the leadership has ended
		}
	}
	for range due {
		select {
		case r := <-results:
			released += r.Messages
		case <-ctx.Done():
			return 0, nil
		}
	}
	return released, nil
}
