package sweep

import (
	"context"
	"errors"

	"github.com/warrenmq/warren/broker/internal/dispatch"
	"github.com/warrenmq/warren/fsm"
)

// release is one batch of a vhost's due messages.
type release struct {
	vhost   uint64
	wasDue  bool
	results chan fsm.Result // receives one result per message; its capacity is their number
	err     error           // of reading the messages
}

// releaseDelayed routes the delayed messages that are due in the given vhosts. An fsm.Release
// command carries each message to the queues that it is routed to at that time. Each vhost gets one
// bounded batch per round, so that a busy one does not delay the others, and small batches share a
// log entry.
func (s *Sweeper) releaseDelayed(ctx context.Context, now int64, vhosts []uint64) (r round) {
	for len(vhosts) > 0 && ctx.Err() == nil {
		var batches []release
		for n := 0; n < releaseStep && len(vhosts) > 0; vhosts = vhosts[1:] {
			b := release{vhost: vhosts[0]}
			if at := s.env.Machine.NextRelease(b.vhost); at != 0 && at <= now {
				b.wasDue = true
				b.results, b.err = s.releaseBatch(ctx, b.vhost, now)
			}
			batches, n = append(batches, b), n+cap(b.results)
		}
		for _, b := range batches {
			s.finishRelease(ctx, now, b, &r)
		}
	}
	return r
}

// releaseBatch submits one batch of a vhost's due messages in order of due time. It returns the
// channel for their results and any read error.
func (s *Sweeper) releaseBatch(ctx context.Context, vhost uint64, now int64) (chan fsm.Result, error) {
	reserved := s.largeDue[vhost]
	free, err := s.reserve(vhost, reserved)
	if err != nil {
		return nil, err
	}
	defer free()
	delete(s.largeDue, vhost)
	due, err := s.env.Machine.ReadDue(vhost, now, releaseStep, dispatch.ReadAheadBytes)
	if err != nil {
		return nil, err
	}
	if len(due) > 0 && len(due[0].Body) > max(reserved, fsm.MaxInlineBody) { // such a message is read alone
		if s.largeDue == nil {
			s.largeDue = map[uint64]int{}
		}
		s.largeDue[vhost] = len(due[0].Body)
		return nil, errNoMemory
	}
	results := make(chan fsm.Result, len(due))
	for i := range due {
		if err := s.submitMessage(ctx, &due[i].Message, func(p fsm.Publish) fsm.Command {
			return &fsm.Release{Queue: due[i].Queue, Sequence: due[i].Sequence, Message: p}
		}, func(r fsm.Result) { results <- r }); err != nil {
			return nil, nil // the leadership has ended
		}
	}
	if reserved > 0 {
		_ = s.env.System.Wait(ctx) // the memory stays reserved until the message is applied
	}
	return results, nil
}

// finishRelease waits until a batch is applied, and sets the time of its vhost's next check.
func (s *Sweeper) finishRelease(ctx context.Context, now int64, b release, r *round) {
	released := 0
	for range cap(b.results) {
		select {
		case result := <-b.results:
			released += int(result.Messages)
		case <-ctx.Done():
			return
		}
	}
	r.handled += released
	next, notBefore := s.env.Machine.NextRelease(b.vhost), int64(0)
	switch {
	case errors.Is(b.err, errNoMemory):
		notBefore = now + memoryRetry.Milliseconds()
	case b.err != nil:
		s.env.Logger.Error("failed to read delayed messages; they stay delayed until the read succeeds or another node repairs them",
			"vhost", b.vhost, "error", b.err)
		notBefore = now + corruptionRetry.Milliseconds()
	case next == 0 || next > now:
	case released == 0 && b.wasDue:
		notBefore = now + overdueInterval.Milliseconds()
	default:
		r.backlog = true
	}
	s.release.finish(b.vhost, next, notBefore)
}
