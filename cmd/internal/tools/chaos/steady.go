package chaos

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/history"
	"github.com/warrenmq/warren/cmd/internal/tools/chaos/clients"
)

const (
	// steadyClients is the number of publisher and consumer pairs, each with its own queue. Half of
	// them use AMQP.
	steadyClients = numPublishers
	// recoveryEvents is the number of confirms or deliveries after which a client counts as
	// recovered.
	recoveryEvents = 100
	// recoveryTimeout limits the wait for all clients to recover.
	recoveryTimeout = 60 * time.Second
)

// gapMeter measures the gaps between one client's confirms or deliveries. It is safe for concurrent
// use.
type gapMeter struct {
	protocol, event string
	gaps            durations
	lost            atomic.Int64 // sessions that ended unexpectedly

	mu      sync.Mutex // guards the fields below
	last    time.Time
	count   int
	longest time.Duration // longest gap since the last reset
}

func (m *gapMeter) observe() {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := time.Now()
	m.count++
	if !m.last.IsZero() {
		m.longest = max(m.longest, now.Sub(m.last))
	}
	m.last = now
}

// reset starts a new measurement and returns the number of events so far.
func (m *gapMeter) reset() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.longest = 0
	return m.count
}

func (m *gapMeter) get() (count int, longest time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.count, m.longest
}

// declareSteady declares one queue for each constant-rate publisher, instead of the queues of a
// normal chaos run.
func (r *run) declareSteady(ctx context.Context) error {
	r.queues = nil
	for i := range steadyClients {
		r.queues = append(r.queues, queueSpec{name: fmt.Sprintf("steady%d", i+1), consumed: true})
	}
	if err := r.declare(ctx); err != nil {
		return fmt.Errorf("declare queues: %w", err)
	}
	return nil
}

// startSteady starts the constant-rate publishers and their consumers. It returns one meter per
// client, which measures the gaps between its confirms or deliveries.
func (r *run) startSteady() (meters []*gapMeter) {
	for i, q := range r.queues {
		protocol := r.protocols[i%len(r.protocols)].String()
		confirms, deliveries := &gapMeter{protocol: protocol, event: "confirms"}, &gapMeter{protocol: protocol, event: "deliveries"}
		meters = append(meters, confirms, deliveries)
		r.start(&r.publishers, "publisher", i, func(a *agent) { a.publishSteadily(q.name, confirms) })
		r.start(&r.consumers, "consumer", i, func(a *agent) { a.consumeSteadily(q.name, deliveries) })
	}
	return meters
}

// gaps summarizes the meters' samples by protocol and event.
func (r *run) gaps(meters []*gapMeter) (all []Gap) {
	for _, protocol := range r.protocols {
		for _, event := range []string{"confirms", "deliveries"} {
			var sum durations
			for _, m := range meters {
				if m.protocol == protocol.String() && m.event == event {
					sum.samples = append(sum.samples, m.gaps.samples...)
				}
			}
			all = append(all, Gap{protocol.String(), event, sum.summary()})
		}
	}
	return all
}

// awaitProgress waits until every client has received recoveryEvents more confirms or deliveries.
func (r *run) awaitProgress(ctx context.Context, meters []*gapMeter) error {
	before := make([]int, len(meters))
	for i, m := range meters {
		before[i], _ = m.get()
	}
	return await(ctx, recoveryTimeout, "every client to make progress", func(context.Context) error {
		for i, m := range meters {
			if count, _ := m.get(); count < before[i]+recoveryEvents {
				return fmt.Errorf("a client using %s is still waiting for %s", m.protocol, m.event)
			}
		}
		return nil
	})
}

// publishSteadily publishes small messages to a queue at a constant rate, and reconnects when its
// session ends.
func (a *agent) publishSteadily(queue string, confirms *gapMeter) {
	for generation := 1; a.publishing.Err() == nil; generation++ {
		name := fmt.Sprintf("%s-%d", a.name, generation)
		s, err := a.protocol.Open(a.publishing, name, nil)
		if err != nil {
			return // the publishing phase is over
		}
		inFlight := make(chan pendingPublish, maxUnconfirmed)
		var outcomes sync.WaitGroup
		outcomes.Go(func() {
			for m := range inFlight {
				if outcome, err := m.pending.Wait(a.waiting); outcome == clients.Confirmed {
					confirms.observe()
					a.history.Confirmed(m.ID)
				} else {
					a.reportUnexpected("message "+m.ID, err)
				}
			}
		})
		tick := time.NewTicker(time.Duration(float64(time.Second) / a.rate))
		for number := 1; a.publishing.Err() == nil; number++ {
			<-tick.C
			id := a.history.Publishing(name, number, queue)
			p := clients.Publish{Key: queue, ID: id, Body: history.Small(id, 200)}
			pending, ok := s.Publish(a.waiting, p)
			if !ok {
				break
			}
			inFlight <- pendingPublish{p, pending}
		}
		tick.Stop()
		close(inFlight)
		outcomes.Wait()
		if a.publishing.Err() == nil {
			confirms.lost.Add(1)
		}
		s.Close(a.waiting)
	}
}

// consumeSteadily acknowledges every message of a queue, and reconnects when its session ends.
func (a *agent) consumeSteadily(queue string, deliveries *gapMeter) {
	for generation := 1; a.consuming.Err() == nil; generation++ {
		name := fmt.Sprintf("%s-%d", a.name, generation)
		s, err := a.protocol.Open(a.consuming, name, a.recordSettlement)
		if err != nil {
			return // the consuming phase is over
		}
		c, err := s.Consume(a.consuming, queue, 100)
		a.reportUnexpected("consuming from queue "+queue, err)
		for c != nil {
			d, err := c.Next(a.consuming)
			a.reportUnexpected("receiving from queue "+queue, err)
			if d == nil {
				break
			}
			deliveries.observe()
			a.recordDelivery(name, d)
			a.settleAndRecord(s, d, clients.Ack)
		}
		if a.consuming.Err() == nil {
			deliveries.lost.Add(1)
		}
		s.Close(a.waiting)
	}
}
