package sweep

import (
	"context"

	"github.com/warrenmq/warren/fsm"
)

// reconnectGrace spares the queues that an earlier leader left unused, so that their clients can
// reconnect first.
type reconnectGrace struct {
	lastQueue uint64 // the highest number of such a queue
	until     int64  // Unix ms on the cluster clock
}

// deleteUnused deletes the queues whose x-expires period has passed. A queue survives if a use of
// it reaches the log before the delete command does.
func (s *Sweeper) deleteUnused(ctx context.Context, now int64, due []uint64) (r round) {
	for _, number := range due {
		d := s.env.Machine.Deadlines(number)
		if d.Unused != 0 && number <= s.grace.lastQueue {
			d.Unused = max(d.Unused, s.grace.until)
		}
		if q := s.env.Dispatcher(number); d.Unused != 0 && q != nil && q.IsHeld() { // its consumers may return
			d.Unused = max(d.Unused, now+heldInterval.Milliseconds())
		}
		if d.Unused != 0 && d.Unused <= now {
			s.env.System.Post(fsm.DeleteUnused{Queue: number, Since: d.UnusedSince})
			d.Unused = 0 // if the queue survives, the use that saved it schedules it again
			r.handled++
		}
		s.unused.finish(number, d.Unused, 0)
	}
	if len(due) == roundQueues { // the next round follows at once
		_ = s.env.System.Wait(ctx) // fails only when the leadership ends
	}
	return r
}
