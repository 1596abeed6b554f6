package sweep

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/internal/dispatch"
	"github.com/warrenmq/warren/fsm"
)

// releaseDelayed routes delayed messages as they become due, until ctx ends. An fsm.Release command
// carries each message to the queues that it is routed to at that time. Only due messages are read,
// in bounded steps, so that a busy vhost does not delay the others.
func (s *Sweeper) releaseDelayed(ctx context.Context) {
	tick := time.NewTicker(releaseInterval)
	defer tick.Stop()
	unreadable := map[uint64]time.Time{} // retry times of queues that could not be read
	for {
		due := s.env.Machine.Delaying(s.env.Clock.Now())
		maps.DeleteFunc(unreadable, func(number uint64, retryAt time.Time) bool {
			return !time.Now().Before(retryAt) || !slices.Contains(due, number)
		})
		more := false
		for _, number := range due {
			if !unreadable[number].IsZero() {
				continue
			}
			released, err := s.releaseBatch(ctx, number)
			if err != nil {
				s.env.Logger.Error("failed to read delayed messages; they stay delayed until the read succeeds or another node repairs them",
					"queue", number, "error", err)
				unreadable[number] = time.Now().Add(corruptionRetry)
			}
			more = more || released
		}
		if more {
			continue
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// releaseBatch routes one batch of a queue's due messages in order of due time, and waits until
// that is applied. It reports whether there may be more, and returns any read error.
func (s *Sweeper) releaseBatch(ctx context.Context, number uint64) (more bool, err error) {
	due, err := s.env.Machine.ReadDelayed(number, s.env.Clock.Now(), releaseStep, dispatch.ReadAheadBytes)
	if err != nil {
		return false, err
	}
	results := make(chan fsm.Result, len(due))
	for i := range due {
		if err := s.submitMessage(ctx, &due[i], func(p fsm.Publish) fsm.Command {
			return &fsm.Release{Queue: number, Sequence: due[i].Sequence, Message: p}
		}, func(r fsm.Result) { results <- r }); err != nil {
			return false, nil // the leadership has ended
		}
	}
	released := uint64(0)
	for range due {
		select {
		case r := <-results:
			released += r.Messages
		case <-ctx.Done():
			return false, nil
		}
	}
	return released > 0, nil
}
