package sweep

import (
	"context"

	"github.com/warrenmq/warren/broker/internal/leader/proposer"
	"github.com/warrenmq/warren/fsm"
)

// trimQueues drops the excess messages of queues whose length limit was lowered, in bounded steps,
// until ctx ends.
func (s *Sweeper) trimQueues(ctx context.Context) {
	for {
		overfull, removals := s.env.Machine.Overfull(), removals{system: s.env.System}
		for _, number := range overfull {
			s.env.System.Post(&fsm.Trim{Queue: number, Limit: trimStep})
			if removals.add(ctx, min(s.env.Machine.Occupancy(number).Messages, trimStep)) != nil {
				return
			}
		}
		if len(overfull) > 0 {
			if s.env.System.Wait(ctx) != nil {
				return
			}
			continue
		}
		select {
		case <-s.overfull:
		case <-ctx.Done():
			return
		}
	}
}

// removals lets the commands of many queues share a log entry, but bounds the messages that the
// entry removes.
type removals struct {
	system   *proposer.Queue
	messages uint64 // removed by the commands since the last wait
}

// add counts a submitted command, and waits for all of them at maxRemoving messages. It fails only
// when the leadership ends.
func (r *removals) add(ctx context.Context, messages uint64) error {
	r.messages += max(messages, minRemoval)
	if r.messages < maxRemoving {
		return nil
	}
	r.messages = 0
	return r.system.Wait(ctx)
}
