package sweep

import (
	"context"

	"github.com/warrenmq/warren/fsm"
)

// trimQueues drops the excess messages of queues whose length limit was lowered, in bounded steps,
// until ctx ends.
func (s *Sweeper) trimQueues(ctx context.Context) {
	for {
		for _, number := range s.env.Machine.Overfull() {
			for more := true; more; {
				r, err := s.env.System.Call(ctx, &fsm.Trim{Queue: number, Limit: trimStep})
				if err != nil {
					break
				}
				more = r.Messages == trimStep
			}
		}
		select {
		case <-s.overfull:
		case <-ctx.Done():
			return
		}
	}
}
