package broker

import (
	"context"

	"github.com/warrenmq/warren/fsm"
)

// trimQueues drops the excess messages of queues whose length limit was lowered, in bounded steps,
// until ctx ends.
func (l *leadership) trimQueues(ctx context.Context) {
	for {
		for _, number := range l.broker.machine.Overfull() {
			for more := true; more; {
				r, err := l.system.Call(ctx, &fsm.Trim{Queue: number, Limit: trimStep})
				if err != nil {
					break
				}
				more = r.Messages == trimStep
			}
		}
		select {
		case <-l.overran:
		case <-ctx.Done():
			return
		}
	}
}
