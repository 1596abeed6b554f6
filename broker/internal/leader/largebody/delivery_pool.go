package largebody

import (
	"context"
	"runtime"
	"time"

	"github.com/warrenmq/warren/broker/internal/limit/connio"
	"github.com/warrenmq/warren/broker/internal/limit/flow"
	"github.com/warrenmq/warren/fsm"
)

const (
	// maxBacklogWait limits how long ReserveIncoming waits, because the sender may time out.
	maxBacklogWait = 10 * time.Second
	// maxIncomingHold limits how long ReserveIncoming delays deliveries, whose consumers may be what
	// frees memory for the message.
	maxIncomingHold = 30 * time.Second
)

// NewDeliveryPool returns the Pool for the large bodies that the leader has read for clients of any
// node. The node must have a memory budget.
func NewDeliveryPool(c *flow.Controller) *connio.Pool {
	return connio.NewPool(func() int64 { return int64(CurrentLimits(c).share(largeShare)) }, nil)
}

// VhostOfQueue returns the VhostOf function for a Pool whose waiters are queues or vhosts.
func VhostOfQueue(m *fsm.Machine) func(waiter uint64) string {
	return func(waiter uint64) string {
		if q, ok := m.QueueByNumber(waiter &^ storedWaiter); ok {
			return q.Vhost
		}
		for _, v := range m.Vhosts() {
			if v.Number == waiter&^storedWaiter {
				return v.Name
			}
		}
		return ""
	}
}

// ReserveIncoming implements Broker.ReserveIncoming. pool is the result of NewDeliveryPool, or nil.
func ReserveIncoming(ctx context.Context, c *flow.Controller, pool *connio.Pool, bytes int) (release func()) {
	limits := CurrentLimits(c)
	if limits.budget == 0 || uint64(bytes) <= max(limits.share(largeShare)/2, connio.MediumBody) {
		return func() {}
	}
	for began := time.Now(); c.Backlog() > 0 && ctx.Err() == nil && time.Since(began) < maxBacklogWait; {
		select {
		case <-time.After(connio.ReserveRetry):
		case <-ctx.Done():
		}
	}
	pool.Acquire(int64(bytes))
	reserved, release := context.WithTimeout(ctx, maxIncomingHold)
	context.AfterFunc(reserved, func() { pool.Release(int64(bytes)) })
	runtime.GC() // the runtime would free the previous bodies only after this one is resident
	return release
}
