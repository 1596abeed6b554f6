package dispatch

import (
	"slices"
	"sync"
	"sync/atomic"
)

// Demand returns how many more messages, up to limit, the queue's consumers could take at once. That
// is 0 while the queue has ready messages. Consumers with a negative priority do not count, and
// present reports whether there is any other.
func (d *Dispatcher) Demand(limit int) (credit int, present bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if first := d.consumers.first(); first == nil || first.Priority < 0 {
		return 0, false
	}
	if q, _ := d.env.Machine.QueueByNumber(d.queue.Number); q.Messages > uint64(d.unacked.n)+uint64(len(d.deferred)) {
		return 0, true
	}
	limit = min(limit, d.allowed(0))
	// Messages that arrive just as their consumer leaves must fit into the queue.
	if room, drops := d.env.Machine.DropsBeyond(d.queue.Number, 2*d.lastSize); drops {
		limit = int(min(int64(limit), max(room, 1)))
	}
	if d.single {
		if c := d.nextActive(); c != nil {
			credit = c.spareCredit(limit)
		}
		return credit, true
	}
	for _, l := range d.consumers.levels {
		for _, b := range l.blocks {
			if l.priority < 0 || credit == limit || b.unparked.Load() == 0 {
				continue
			}
			for _, c := range b.consumers {
				credit += c.spareCredit(limit - credit)
			}
		}
	}
	return credit, true
}

func (c *Consumer) spareCredit(limit int) int {
	w := c.window
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case c.cancelled || c.Block() != NotBlocked:
		return 0
	case c.Link != nil:
		limit = int(min(int64(limit), c.Link.left()))
	case !c.AutoAck && c.Prefetch > 0:
		limit = min(limit, int(c.Prefetch-c.unacked))
	}
	if w.limit > 0 && !c.AutoAck {
		limit = min(limit, int(w.limit)-w.used)
	}
	return limit
}

// demandWatchers holds the channels of WatchDemand. Its lock is a leaf.
type demandWatchers struct {
	queues atomic.Int64 // len(byQueue), which spares most clusters the lock

	mu      sync.Mutex
	byQueue map[uint64][]chan<- struct{}
}

// WatchDemand sends to changed, without blocking, after consumers of a queue have come, gone, or used
// or regained credit. It does so until stop is called.
func (e *Env) WatchDemand(queue uint64, changed chan<- struct{}) (stop func()) {
	w := &e.watchers
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.byQueue == nil {
		w.byQueue = map[uint64][]chan<- struct{}{}
	}
	w.byQueue[queue] = append(w.byQueue[queue], changed)
	w.queues.Store(int64(len(w.byQueue)))
	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.byQueue[queue] = slices.DeleteFunc(w.byQueue[queue], func(c chan<- struct{}) bool { return c == changed })
		if len(w.byQueue[queue]) == 0 {
			delete(w.byQueue, queue)
		}
		w.queues.Store(int64(len(w.byQueue)))
	}
}

func (w *demandWatchers) notify(queue uint64) {
	if w.queues.Load() == 0 {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, changed := range w.byQueue[queue] {
		select {
		case changed <- struct{}{}:
		default:
		}
	}
}
