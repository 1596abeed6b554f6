package frontend

import (
	"sync"
	"sync/atomic"

	"github.com/warrenmq/warren/broker/internal/frontend/holder"
	"github.com/warrenmq/warren/fsm"
)

// ExpiryWatcher is an optional part of a Handler.
type ExpiryWatcher = holder.ExpiryWatcher

// Settle acknowledges, requeues or rejects a delivery, and with multiple all earlier ones too.
// Outside a transaction it may overtake queued requests, so that consumers can keep draining queues;
// see mayOvertake. convert turns a refusal into the protocol's error. A returned error ends the
// connection. Acknowledgements are batched until the reader waits.
func (c *Channel) Settle(kind fsm.SettleKind, tag uint64, multiple bool, convert func(error) error) error {
	if kind != fsm.Acknowledge {
		c.session.Flush()
	}
	// If this fails, the tag may belong to a get that is still queued, so retry after that.
	if c.tx == nil && c.mayOvertake(kind, multiple) && c.backend.batchSettlement(kind, tag, multiple) == nil {
		if c.session.settling = true; kind != fsm.Acknowledge {
			c.session.Flush()
		}
		return nil
	}
	c.session.Flush() // the reader may have to wait below
	settle := c.backend.SettleTag
	if c.tx != nil {
		settle = c.tx.settle
	}
	request := func() error {
		if err := settle(kind, tag, multiple); err != nil {
			return convert(err)
		}
		return nil
	}
	if c.tx == nil && c.requests.Busy() {
		c.settlements.add(request)
		request = c.settlements.runNext
	}
	return c.runOrEnqueue(0, request)
}

// SettleNow settles deliveries at once, outside of any transaction. It skips those that are not
// outstanding. A request may call it too.
func (c *Channel) SettleNow(kind fsm.SettleKind, tags ...uint64) {
	for _, tag := range tags {
		_ = c.backend.batchSettlement(kind, tag, false)
	}
	c.session.backend.sendSettlements()
}

// mayOvertake reports whether a settlement may run ahead of the channel's queued requests. An ack
// may. Nacks and rejects may only while publishes are blocked or throttled, so that consuming
// continues; otherwise they stay ordered after requests such as a purge.
//
// A settlement of multiple deliveries never overtakes another settlement, whose deliveries it could
// cover. While publishes are blocked or throttled, the queued ones therefore run first.
func (c *Channel) mayOvertake(kind fsm.SettleKind, multiple bool) bool {
	session := c.session.backend
	switch {
	case multiple && c.settlements.recovers.Load() > 0:
		return false
	case multiple && !c.settlements.isEmpty():
		return session.HeldUp() && !c.hasFailed() && c.settlements.runEarly()
	}
	return kind == fsm.Acknowledge || session.HeldUp()
}

// Recover queues a request that requeues all unacknowledged deliveries. The request passes its
// outcome to done, and fails if that returns an error.
func (c *Channel) Recover(done func(error) error) {
	c.settlements.recovers.Add(1)
	c.Do(0, func() error {
		err := c.backend.Recover(c.context)
		if err == nil {
			c.settlements.recovers.Add(-1)
		}
		return done(err)
	})
}

// queuedSettlements tracks the settlements in a channel's request queue, which bounds their number.
// Those that a failed channel skips stay in it. Safe for concurrent use.
type queuedSettlements struct {
	recovers atomic.Int32 // Recover requests, which wait for the log and cannot run early

	mu    sync.Mutex     // held while a settlement runs
	list  []func() error // those that have not run, in order
	early int            // those that have run, but whose turn in the queue has not come
}

// add records a settlement. The caller queues runNext in its place.
func (q *queuedSettlements) add(settle func() error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.list = append(q.list, settle)
}

func (q *queuedSettlements) isEmpty() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.list) == 0
}

// runNext runs the settlement whose turn has come, unless it ran early.
func (q *queuedSettlements) runNext() error {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.early > 0 {
		q.early--
		return nil
	}
	settle := q.list[0]
	q.list = q.list[1:]
	return settle()
}

// runEarly runs the settlements now, and reports whether all succeeded. One that fails has no effect,
// and runs again in its turn.
func (q *queuedSettlements) runEarly() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	for len(q.list) > 0 && q.list[0]() == nil {
		q.list, q.early = q.list[1:], q.early+1
	}
	return len(q.list) == 0
}
