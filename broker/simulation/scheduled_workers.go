package simulation

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/client"
)

// How far the leader's estimate of real time may be wrong. Its clock is only corrected if it differs
// from the others by more than 100 ms. A leader whose clock is wrong must measure the others over the
// network, which adds up to half of a round trip that may take 2 s.
const (
	dueTolerance     = 100 * time.Millisecond
	measurementError = time.Second
)

// isAhead reports whether a time has certainly not come for the cluster, which knows the real time
// only while a majority's wall clocks are right.
func (p *planner) isAhead(due time.Time) bool {
	right := 0
	for _, m := range p.cluster.machines {
		if m.clock.Load() == 0 {
			right++
		}
	}
	tolerance := dueTolerance
	if p.cluster.clockWasWrong.Load() {
		tolerance += measurementError
	}
	return right > Nodes/2 && time.Until(due) > tolerance
}

// noteReady is called when the copy is in its queue. The caller holds the planner's mu.
func (c *plannedCopy) noteReady() {
	if c.queue.schedules {
		c.ready = c.queue.changes
	}
}

// work consumes a queue. Like Celery, it keeps an early job unacknowledged, but soon requeues it.
func (p *planner) work(ctx context.Context, name string, q *plannedQueue, r *rand.Rand) {
	a := p.connect(ctx, name, r, client.WithVhost(plannedVhost))
	if a == nil {
		return
	}
	defer a.conn.Close(p.waiting)
	consumer := p.subscribe(a, q.name, uint32(1+r.IntN(4)))
	if consumer == nil {
		return
	}
	var jobs sync.WaitGroup
	defer jobs.Wait()
	for d, err := range consumer.All(ctx) {
		if err != nil {
			if ctx.Err() == nil {
				p.history.Violation("the worker of %s ended: %v", q.name, err)
			}
			return
		}
		if c := p.checkDelivery(string(d.Body), q); c != nil {
			keep, fails := time.Duration(100+r.IntN(700))*time.Millisecond, r.IntN(4) == 0
			jobs.Go(func() { p.handle(ctx, d, c, keep, fails) })
		}
	}
}

func (p *planner) checkDelivery(body string, q *plannedQueue) *plannedCopy {
	p.mu.Lock()
	defer p.mu.Unlock()
	c := p.copies[plannedPlace{body, q.name}]
	switch {
	case c == nil:
		p.history.Violation("queue %s delivered job %s, which was not routed to it", q.name, body)
		return nil
	case c.acked > 0:
		p.history.Violation("queue %s delivered job %s again after its acknowledgement", q.name, body)
	case c.withheld:
		p.history.Violation("queue %s delivered job %s during a pause", q.name, body)
	case p.isAhead(c.due) && c.scheduled:
		p.history.Violation("queue %s delivered the scheduled job %s %v early", q.name, body, time.Until(c.due))
	case p.isAhead(c.due) && c.ready == q.changes:
		p.history.Violation("queue %s delivered the queued job %s %v early", q.name, body, time.Until(c.due))
	}
	c.deliveries++
	return c
}

// handle acknowledges a job that is due, and requeues an early one after keeping it.
func (p *planner) handle(ctx context.Context, d *client.Delivery, c *plannedCopy, keep time.Duration, fails bool) {
	if p.isAhead(c.due) {
		pause(ctx, keep)
		p.mu.Lock()
		schedules, changes := c.queue.schedules, c.queue.changes
		p.mu.Unlock()
		var err error
		if fails {
			err = d.Nack(ctx, true)
		} else {
			err = d.Release(ctx)
		}
		p.mu.Lock()
		defer p.mu.Unlock()
		if err == nil && schedules {
			c.ready = changes
		}
		return
	}
	p.mu.Lock()
	c.arrived = true
	p.mu.Unlock()
	if d.Ack(ctx) != nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	c.acked++
	if c.acked > 1 {
		p.history.Violation("queue %s had two copies of job %s", d.Queue, d.Body)
	}
	if released, _ := d.Headers[releasedHeader].(string); released != "" && c.scheduled {
		p.done = &d.Message
	}
}

// awaitJobs resumes the queues until they are empty, and then compares each copy with its fate.
func (p *planner) awaitJobs() {
	ctx, cancel := context.WithTimeout(p.waiting, drainTimeout/2)
	defer cancel()
	for _, q := range p.queues {
		for ; ctx.Err() == nil; pause(ctx, 10*poll) {
			if q.paused || q.uncertain {
				p.setPaused(q, false)
			}
			rows, _ := p.agent.conn.Queues(ctx, q.name)
			if len(rows) == 1 && rows[0].Messages+rows[0].Scheduled == 0 {
				break
			}
		}
	}
	if ctx.Err() != nil {
		rows, _ := p.agent.conn.Queues(p.waiting, "")
		p.history.Violation("the queues of %s keep jobs that are due: %+v", p.exchange, rows)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	var missing []string
	for at, c := range p.copies {
		switch {
		case c.fate == mustArrive && !c.arrived:
			missing = append(missing, at.job+" in "+at.queue)
		case c.fate != mustArrive && c.fate != undecided && c.deliveries > 0:
			p.history.Violation("queue %s delivered job %s although it was %s", at.queue, at.job, c.fate)
		}
		p.planned.add(c)
	}
	if len(missing) > 0 {
		slices.Sort(missing)
		p.history.Violation("confirmed jobs never arrived: %v", missing)
	}
}

// plannedCounts tells how many copies the checks have covered.
type plannedCounts struct {
	mu sync.Mutex
	plannedReport
}

type plannedReport struct {
	Scheduled int // when they were published
	Queued    int // when their queue got deliver-at-header
	Removed   int
	Undecided int
}

func (n *plannedCounts) add(c *plannedCopy) {
	n.mu.Lock()
	defer n.mu.Unlock()
	switch {
	case c.fate == undecided:
		n.Undecided++
	case c.fate != mustArrive:
		n.Removed++
	case c.scheduled:
		n.Scheduled++
	case c.ready > 0:
		n.Queued++
	}
}
