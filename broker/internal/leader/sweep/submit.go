package sweep

import (
	"context"
	"errors"
	"time"

	"github.com/warrenmq/warren/broker/internal/leader/proposer"
	"github.com/warrenmq/warren/fsm"
)

// memoryRetry is how soon a large message asks for memory again after errNoMemory.
const memoryRetry = 50 * time.Millisecond

var errNoMemory = errors.New("a large message waits for memory")

// reserve reserves the memory to read and submit a message, or fails with errNoMemory.
func (s *Sweeper) reserve(waiter uint64, bytes int) (release func(), err error) {
	if bytes <= fsm.MaxInlineBody || s.env.Reserve == nil {
		return func() {}, nil
	}
	release, ok := s.env.Reserve(waiter, bytes)
	if !ok {
		return nil, errNoMemory
	}
	return release, nil
}

// submitMessage submits a command that carries a stored message, uploading a large body first.
func (s *Sweeper) submitMessage(ctx context.Context, q *proposer.Queue, m *fsm.Message,
	command func(fsm.Publish) fsm.Command, done proposer.CompleterFunc) error {
	if err := s.Throttle(ctx, MessageOverhead+len(m.Properties)+len(m.Body)); err != nil {
		return err
	}
	p := fsm.Publish{Exchange: m.Exchange, RoutingKey: m.RoutingKey, Properties: m.Properties, Body: m.Body}
	if len(m.Body) > fsm.MaxInlineBody {
		if err := q.SendParts(ctx, &p, fsm.Session{Term: s.env.Term}, s.uploads.Add(1)); err != nil {
			// The upload uses session number 0, which is reserved for the leader.
			return err
		}
	}
	c := command(p)
	return q.Submit(ctx, false, proposer.NewSubmission(c, done)) // the size of the batch bounds q
}

// Throttle limits the rate of wills, dead letters and delayed messages while publishes are blocked,
// because they use as much disk space as publishes. It does not block them entirely, since moving
// them may be what frees space.
func (s *Sweeper) Throttle(ctx context.Context, bytes int) error {
	reason, changed := s.env.Flow.State()
	if reason == "" {
		return nil
	}
	s.throttled <- struct{}{} // the holder's wait ends with ctx
	defer func() { <-s.throttled }()
	wait := time.NewTimer(time.Duration(bytes) * time.Second / throttledRate)
	defer wait.Stop()
	select {
	case <-wait.C:
		return nil
	case <-changed:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
