package sweep

import (
	"context"
	"errors"
	"time"

	"github.com/warrenmq/warren/fsm"
)

// A round waits releaseWait for its batches. Up to maxSlowReleases of them then continue on their
// own, so that one vhost's fan-out does not delay the others.
const (
	releaseWait     = 50 * time.Millisecond
	maxSlowReleases = 16
)

// refusalRetry is how soon a message is tried again whose route exceeds its vhost's limit.
const refusalRetry = 5 * time.Second

// release is one batch of a vhost's due messages.
type release struct {
	vhost   uint64
	wasDue  bool
	results chan fsm.Result // receives one result per message; its capacity is their number
	err     error           // of reading the messages
	free    func()          // releases the memory that was reserved for them

	applied, released int    // results received, and messages that they released
	refusal           string // why one of them stays delayed
}

// releaseDelayed routes the delayed messages that are due in the given vhosts. An fsm.Release
// command carries each message to the queues that it is routed to at that time. Each vhost gets one
// bounded batch per round, so that a busy one does not delay the others, and small batches share a
// log entry.
func (s *Sweeper) releaseDelayed(ctx context.Context, now int64, vhosts []uint64) (r round) {
	s.retryCorruptDue()
	for len(vhosts) > 0 && ctx.Err() == nil {
		var batches []*release
		for n := 0; n < releaseStep && len(vhosts) > 0; vhosts = vhosts[1:] {
			if b := s.slow[vhosts[0]]; b != nil {
				s.finishRelease(ctx, now, b, time.Time{}, &r)
				continue
			}
			b := &release{vhost: vhosts[0], free: func() {}}
			if at := s.env.Machine.NextRelease(b.vhost); at != 0 && at <= now {
				b.wasDue = true
				b.results, b.err = s.releaseBatch(ctx, b, now)
			}
			batches, n = append(batches, b), n+cap(b.results)
		}
		until := time.Now().Add(releaseWait)
		for _, b := range batches {
			s.finishRelease(ctx, now, b, until, &r)
		}
	}
	return r
}

// releaseBatch submits one batch of a vhost's due messages in order of due time. It returns the
// channel for their results and any read error.
func (s *Sweeper) releaseBatch(ctx context.Context, b *release, now int64) (chan fsm.Result, error) {
	vhost, reserved := b.vhost, s.largeDue[b.vhost]
	free, err := s.reserve(vhost, reserved)
	if err != nil {
		return nil, err
	}
	b.free = free
	delete(s.largeDue, vhost)
	due, err := s.readDue(vhost, now)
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
	results, submissions := make(chan fsm.Result, len(due)), s.env.System.ForVhost(vhost)
	for i := range due {
		if err := s.submitMessage(ctx, submissions, &due[i].Message, func(p fsm.Publish) fsm.Command {
			return &fsm.Release{Queue: due[i].Queue, Sequence: due[i].Sequence, Message: p}
		}, func(r fsm.Result) { results <- r }); err != nil {
			return nil, nil // the leadership has ended
		}
	}
	return results, nil
}

// await receives the batch's results until timeout, and reports whether it has all of them.
func (b *release) await(ctx context.Context, timeout <-chan time.Time) bool {
	for ; b.applied < cap(b.results); b.applied++ {
		limit := timeout
		if len(b.results) > 0 {
			limit = nil
		}
		select {
		case result := <-b.results:
			b.released += int(result.Messages)
			if result.Code == fsm.PreconditionFailed {
				b.refusal = result.Message
			}
		case <-limit:
			return false
		case <-ctx.Done():
			return false
		}
	}
	return true
}

// finishRelease waits for a batch to be applied, and sets the time of its vhost's next check.
func (s *Sweeper) finishRelease(ctx context.Context, now int64, b *release, until time.Time, r *round) {
	delete(s.slow, b.vhost)
	var timeout <-chan time.Time
	if len(s.slow) < maxSlowReleases {
		timeout = time.After(time.Until(until))
	}
	if !b.await(ctx, timeout) {
		s.slow[b.vhost] = b
		s.release.finish(b.vhost, now, now+minPause.Milliseconds())
		return
	}
	b.free()
	r.handled += b.released
	next, notBefore := s.env.Machine.NextRelease(b.vhost), int64(0)
	switch {
	case errors.Is(b.err, errNoMemory):
		notBefore = now + memoryRetry.Milliseconds()
	case b.err != nil:
		s.env.Logger.Error("failed to read delayed messages; they stay delayed until the read succeeds or another node repairs them",
			"vhost", b.vhost, "error", b.err)
		notBefore = now + corruptionRetry.Milliseconds()
	case b.released == 0 && b.refusal != "":
		s.env.Logger.Warn("a message stays delayed", "vhost", b.vhost, "reason", b.refusal)
		notBefore = now + refusalRetry.Milliseconds()
	case next == 0 || next > now:
	case b.released == 0 && b.wasDue:
		notBefore = now + overdueInterval.Milliseconds()
	default:
		r.backlog = true
	}
	s.release.finish(b.vhost, next, notBefore)
}
