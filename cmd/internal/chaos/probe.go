package chaos

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/history"
	"github.com/warrenmq/warren/cmd/internal/chaos/clients"
)

// servedWithin is how soon a new consumer gets a message that is ready, when nothing is being harmed.
const servedWithin = time.Second

// quiet knows when harm was done.
type quiet struct {
	mu      sync.Mutex // guards what follows
	harming bool
	ended   time.Time // the last harm
}

func (q *quiet) set(harming bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.harming, q.ended = harming, time.Now()
}

// since reports whether nothing was harmed since a time.
func (q *quiet) since(t time.Time) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return !q.harming && q.ended.Before(t)
}

// probe publishes a message and looks how long a new consumer waits for it, again and again, and whether queues keep their
// limits. It speaks AMQP, where another leader means another connection.
func (a *agent) probe() {
	for life := 1; a.producing.Err() == nil; life++ {
		name := fmt.Sprintf("%s-%d", a.name, life)
		s, err := a.protocol.Open(a.producing, name, a.settled)
		if err != nil {
			return // producing has ended
		}
		a.lookAtLimits(s)
		id := a.history.Publishing(name, 1, probed)
		if pending, ok := s.Publish(a.patience, clients.Publish{Key: probed, ID: id, Body: history.Small(id, 10)}); ok {
			if outcome, _ := pending.Wait(a.patience); outcome == clients.Confirmed {
				a.confirmed.Add(1)
				a.history.Confirmed(id)
				a.firstDelivery(s, name)
			}
		}
		a.part(s)
		pause(a.producing, a.between(0, 200*time.Millisecond))
	}
}

func (a *agent) lookAtLimits(s clients.Session) {
	for _, p := range a.plans {
		if p.limit == 0 {
			continue
		}
		ready, done, err := s.DeclareQueue(a.patience, clients.Queue{Name: p.name, Arguments: p.arguments})
		a.refused("declaring queue "+p.name, err)
		if done && ready > p.limit {
			a.history.Violation("queue %s has %d ready messages, its limit is %d", p.name, ready, p.limit)
		}
	}
	if !a.foreign {
		_, err := s.Purge(a.patience, full)
		a.refused("purging queue "+full, err)
	}
}

// firstDelivery waits for the first delivery to a new consumer.
func (a *agent) firstDelivery(s clients.Session, name string) {
	c, err := s.Consume(a.patience, probed, 1)
	a.refused("consuming queue "+probed, err)
	if c == nil {
		return
	}
	began := time.Now()
	d, overdue := a.awaitServed(c)
	if overdue {
		if a.quiet.since(began) { // looked at now, for the next harm is never far
			a.history.Violation("%s: a message that was ready had not come %v after the consumer was there", name, servedWithin)
		}
		d = a.next(c, 10*servedWithin)
	}
	if d == nil {
		return
	}
	a.took(name, d)
	a.end(s, d, clients.Ack)
	if a.quiet.since(began) {
		a.waits.add(time.Since(began))
	}
}

// awaitServed waits for a delivery until it is overdue or the session ends. Under load, only time in
// which other clients get confirms counts towards servedWithin: a stalled machine is not a forgotten
// consumer. Without confirms the limit is maxStandstill.
func (a *agent) awaitServed(c clients.Consumer) (d *clients.Delivery, overdue bool) {
	for waited, served := time.Duration(0), time.Duration(0); served < servedWithin && waited < maxStandstill; waited += lookEvery {
		began, confirmed := time.Now(), a.confirmed.Load()
		if d = a.next(c, lookEvery); d != nil || time.Since(began) < lookEvery || a.patience.Err() != nil {
			return d, false
		}
		if a.rate < 1 || a.confirmed.Load() != confirmed {
			served += lookEvery
		}
	}
	return nil, true
}

// next waits some time for a delivery; nil when none came, or the session has ended.
func (a *agent) next(c clients.Consumer, within time.Duration) *clients.Delivery {
	ctx, cancel := context.WithTimeout(a.patience, within)
	defer cancel()
	d, err := c.Next(ctx)
	a.refused("going on with queue "+probed, err)
	return d
}
