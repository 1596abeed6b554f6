package chaos

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/history"
	"github.com/warrenmq/warren/cmd/internal/host/poll"
	"github.com/warrenmq/warren/cmd/internal/tools/chaos/clients"
)

// firstDeliveryTimeout is how soon a new consumer must receive a ready message when no fault is
// active.
const firstDeliveryTimeout = time.Second

// faultActivity tracks whether a fault is active.
type faultActivity struct {
	mu      sync.Mutex // guards the fields below
	active  bool
	changed time.Time // when a fault last started or ended
}

func (f *faultActivity) set(active bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.active, f.changed = active, time.Now()
}

// idleSince reports whether no fault has been active since t.
func (f *faultActivity) idleSince(t time.Time) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return !f.active && f.changed.Before(t)
}

// probe repeatedly checks the queue length limits, publishes a message and measures how long a new
// consumer waits for it.
func (a *agent) probe() {
	for generation := 1; a.publishing.Err() == nil; generation++ {
		name := fmt.Sprintf("%s-%d", a.name, generation)
		s, err := a.protocol.Open(a.publishing, name, a.recordSettlement)
		if err != nil {
			return // the publishing phase is over
		}
		a.checkLimits(s)
		id := a.history.Publishing(name, 1, probeQueue)
		if pending, ok := s.Publish(a.waiting, clients.Publish{Key: probeQueue, ID: id, Body: history.Small(id, 10)}); ok {
			if outcome, _ := pending.Wait(a.waiting); outcome == clients.Confirmed {
				a.confirmed.Add(1)
				a.history.Confirmed(id)
				a.measureFirstDelivery(s, name)
			}
		}
		a.disconnect(s)
		poll.Sleep(a.publishing, a.randomDuration(0, 200*time.Millisecond))
	}
}

func (a *agent) checkLimits(s clients.Session) {
	for _, p := range a.queues {
		if p.limit == 0 {
			continue
		}
		ready, done, err := s.DeclareQueue(a.waiting, clients.Queue{Name: p.name, Arguments: p.arguments})
		a.reportUnexpected("declaring queue "+p.name, err)
		if done && ready > p.limit {
			a.history.Violation("queue %s has %d ready messages, above its limit of %d", p.name, ready, p.limit)
		}
	}
	if !a.external {
		_, err := s.Purge(a.waiting, rejectingQueue)
		a.reportUnexpected("purging queue "+rejectingQueue, err)
	}
}

// measureFirstDelivery starts a consumer and records how long its first delivery takes. A late
// delivery is a violation if no fault was active.
func (a *agent) measureFirstDelivery(s clients.Session, name string) {
	c, err := s.Consume(a.waiting, probeQueue, 1)
	a.reportUnexpected("consuming from queue "+probeQueue, err)
	if c == nil {
		return
	}
	began := time.Now()
	d, overdue := a.awaitDelivery(c)
	if overdue {
		if a.activity.idleSince(began) { // checked now, before the next fault starts
			a.history.Violation("%s: a ready message was not delivered within %v of subscribing", name, firstDeliveryTimeout)
		}
		d = a.next(c, 10*firstDeliveryTimeout)
	}
	if d == nil {
		return
	}
	a.recordDelivery(name, d)
	a.settleAndRecord(s, d, clients.Ack)
	if a.activity.idleSince(began) {
		a.firstDeliveries.add(time.Since(began))
	}
}

// awaitDelivery waits for a delivery until it is overdue or the session ends. While other clients
// publish, only the time in which they get confirms counts towards firstDeliveryTimeout, so that a
// stalled machine is not mistaken for a starved consumer. The total wait never exceeds maxStall.
func (a *agent) awaitDelivery(c clients.Consumer) (d *clients.Delivery, overdue bool) {
	for waited, served := time.Duration(0), time.Duration(0); served < firstDeliveryTimeout && waited < maxStall; waited += pollInterval {
		began, confirmed := time.Now(), a.confirmed.Load()
		if d = a.next(c, pollInterval); d != nil || time.Since(began) < pollInterval || a.waiting.Err() != nil {
			return d, false
		}
		if a.rate < 1 || a.confirmed.Load() != confirmed {
			served += pollInterval
		}
	}
	return nil, true
}

// next returns the next delivery, or nil if the timeout expires or the session ends.
func (a *agent) next(c clients.Consumer, timeout time.Duration) *clients.Delivery {
	ctx, cancel := context.WithTimeout(a.waiting, timeout)
	defer cancel()
	d, err := c.Next(ctx)
	a.reportUnexpected("receiving from queue "+probeQueue, err)
	return d
}
