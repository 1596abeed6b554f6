package sweep

import (
	"context"
	"math"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/internal/leader/minheap"
	"github.com/warrenmq/warren/broker/internal/leader/proposer"
)

// never is the time of a queue that take has returned and that has no new deadline yet.
const never = math.MaxInt64

// schedule holds the time at which a task must next check each queue, in ms on the cluster
// clock. A time may be too early, because only the task moves it later. Operations take logarithmic
// time per queue. The schedule of delayed messages lists vhosts in place of queues. Safe for
// concurrent use.
type schedule struct {
	sooner chan struct{} // capacity 1; signals that the earliest time has become earlier

	mu      sync.Mutex
	order   []*check          // a heap; guarded by mu
	byQueue map[uint64]*check // guarded by mu
}

// check is the entry of one queue in a schedule.
type check struct {
	queue     uint64
	at        int64
	notBefore int64 // lower bound of at
	index     int   // position in schedule.order
}

func newSchedule() *schedule {
	return &schedule{sooner: make(chan struct{}, 1), byQueue: map[uint64]*check{}}
}

// add has a queue checked no later than at. It does nothing if at is 0.
func (s *schedule) add(queue uint64, at int64) {
	if at == 0 {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.byQueue[queue]
	if c == nil {
		c = &check{queue: queue, at: never}
		s.byQueue[queue] = c
		byTime.Push(&s.order, c)
	}
	s.advance(c, at)
}

// expedite has a queue checked now if it is scheduled, so that the task forgets a deleted queue.
func (s *schedule) expedite(queue uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if c := s.byQueue[queue]; c != nil {
		s.advance(c, 1)
	}
}

// advance moves a check to an earlier time. The caller holds mu.
func (s *schedule) advance(c *check, at int64) {
	if at = max(at, c.notBefore); at < c.at {
		c.at = at
		byTime.Fix(s.order, c.index)
		if c.index == 0 {
			signal(s.sooner)
		}
	}
}

// take returns up to roundQueues queues that are due at now, earliest first. The caller must call
// finish for each.
func (s *schedule) take(now int64) (queues []uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for len(s.order) > 0 && s.order[0].at <= now && len(queues) < roundQueues {
		queues = append(queues, s.order[0].queue)
		s.order[0].at = never
		byTime.Fix(s.order, 0)
	}
	return queues
}

// finish ends the check of a queue. next is the time of its next check, or 0 for none; an earlier
// time that was added meanwhile takes precedence. No check happens before notBefore.
func (s *schedule) finish(queue uint64, next, notBefore int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.byQueue[queue]
	if next != 0 {
		c.at = min(c.at, next)
	}
	if c.at == never {
		byTime.Remove(&s.order, c.index)
		delete(s.byQueue, queue)
		return
	}
	c.at, c.notBefore = max(c.at, notBefore), notBefore
	byTime.Fix(s.order, c.index)
}

func (s *schedule) earliest() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.order) == 0 {
		return never
	}
	return s.order[0].at
}

// round is the outcome of checking the queues that were due at one time.
type round struct {
	handled int  // messages or queues that were removed or moved
	backlog bool // a step's size limit left due work undone
}

// pause returns the time to wait before the next round. It grows with the load, so that deadlines
// that follow each other closely share a log entry.
func (r round) pause() time.Duration {
	if r.backlog {
		return 0
	}
	return min(time.Duration(max(r.handled, 1))*minPause, maxPause)
}

// run calls work with the queues that are due, whenever there are any, until ctx ends.
func (s *schedule) run(ctx context.Context, clock *proposer.Clock,
	work func(ctx context.Context, now int64, due []uint64) round) {
	timer := time.NewTimer(maxSleep)
	defer timer.Stop()
	for ctx.Err() == nil {
		now := clock.Now()
		var sooner <-chan struct{}
		if due := s.take(now); len(due) > 0 {
			r := work(ctx, now, due)
			r.backlog = r.backlog || len(due) == roundQueues
			timer.Reset(r.pause())
		} else {
			// Below fsm.LevelClockOffset the clock may run 10% fast, so the timer covers 90% of the time.
			left := time.Duration(min(s.earliest()-now, maxSleep.Milliseconds()))
			timer.Reset(max(left*9/10, 1) * time.Millisecond)
			sooner = s.sooner
		}
		select {
		case <-timer.C:
		case <-sooner:
		case <-ctx.Done():
		}
	}
}

var byTime = minheap.Order[*check]{
	Less:   func(a, b *check) bool { return a.at < b.at || a.at == b.at && a.queue < b.queue },
	Placed: func(c *check, i int) { c.index = i },
}
