package simulation

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/warrenmq/warren/broker/history"
	"github.com/warrenmq/warren/client"
)

// Workload runs the clients of a simulation. [Run] creates it.
type Workload struct {
	cluster *Cluster
	history *history.History
	plans   []plan // the queues of this run

	producing  context.Context // ends when publishers should stop
	consuming  context.Context // ends when consumers should stop
	faultPhase context.Context // ends when consumers should stay connected and ack everything
	waiting    context.Context // ends when clients should stop waiting for confirms

	publishers sync.WaitGroup
	consumers  sync.WaitGroup
	planned    plannedCounts
}

// agent is one simulated client's connection. It records when each server was dialled, so that
// deliveries can be checked against the age of their network connection.
type agent struct {
	name string
	conn *client.Connection
	ch   *client.Channel
	rand *rand.Rand

	mu     sync.Mutex
	opened map[string]time.Time // when each server was last dialled; guarded by mu
}

// connect dials until it succeeds or the context ends.
func (w *Workload) connect(ctx context.Context, name string, r *rand.Rand, opts ...client.Option) *agent {
	return w.connectTo(ctx, w.cluster.Addresses(), name, r, opts...)
}

// connectTo is like connect, for a client that can reach only the given addresses.
func (w *Workload) connectTo(ctx context.Context, addresses []string, name string, r *rand.Rand, opts ...client.Option) *agent {
	a := &agent{name: name, rand: r, opened: map[string]time.Time{}}
	attachment := w.cluster.Net.Attach(name)
	dial := func(ctx context.Context, address string) (net.Conn, error) {
		if !slices.Contains(addresses, address) {
			return nil, syscall.EHOSTUNREACH
		}
		c, err := attachment.Dial(ctx, address)
		if err == nil {
			a.mu.Lock()
			a.opened[address] = time.Now()
			a.mu.Unlock()
		}
		return c, err
	}
	opts = append([]client.Option{client.WithDialer(dial), client.WithName(name), client.WithLogger(w.cluster.Log.With("host", name))}, opts...)
	for ctx.Err() == nil {
		conn, err := client.Dial(ctx, addresses, opts...)
		if err != nil {
			if ctx.Err() == nil {
				pause(ctx, 50*time.Millisecond)
			}
			continue
		}
		if a.ch, err = conn.Channel(ctx); err == nil {
			a.conn = conn
			return a
		}
		_ = conn.Close(ctx)
		pause(ctx, 50*time.Millisecond)
	}
	return nil
}

// openedAt returns when the current network connection was opened, or zero if there is none.
func (a *agent) openedAt() time.Time {
	address := a.conn.Leader()
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.opened[address]
}

func pause(ctx context.Context, d time.Duration) {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
}

// Publish starts a publisher that runs until the publishing phase ends and all its messages are
// confirmed.
func (w *Workload) Publish(name string, r *rand.Rand) {
	w.publishers.Go(func() {
		a := w.connect(w.producing, name, r, client.WithPublishWindow(5+r.IntN(60), 4<<20))
		if a == nil {
			return
		}
		var confirms sync.WaitGroup
		for n := 1; w.producing.Err() == nil; n++ {
			if r.IntN(15) == 0 {
				w.commit(a, fmt.Sprintf("t%s-%d", name, n))
			}
			p := w.compose(r, name, n)
			if !w.send(a, p, &confirms) || p.key == dedupQueue && r.IntN(2) == 0 && !w.send(a, p, &confirms) {
				break
			}
			if r.IntN(3) > 0 {
				pause(w.producing, time.Duration(r.IntN(150))*time.Millisecond)
			}
		}
		confirms.Wait()
		_ = a.conn.Close(w.waiting)
	})
}

// send publishes a message and awaits its confirm in a goroutine added to confirms. It returns
// false if the client can no longer publish.
func (w *Workload) send(a *agent, p publish, confirms *sync.WaitGroup) bool {
	f, err := a.ch.PublishAsync(w.waiting, p.exchange, p.key, p.Message)
	if err != nil {
		if w.waiting.Err() == nil {
			w.history.Violation("%s could not publish %s: %v", a.name, p.MessageID, err)
		}
		return false
	}
	confirms.Go(func() { w.confirm(f, p) })
	return true
}

// confirm waits for the outcome of a publish and records it.
func (w *Workload) confirm(f *client.Confirm, p publish) {
	c, err := f.Wait(w.waiting)
	switch {
	case w.waiting.Err() != nil:
	case errors.Is(err, client.ErrQueueFull):
		w.history.Refused(p.MessageID)
	case err != nil:
		w.history.Violation("publish %s failed: %v", p.MessageID, err)
	default:
		w.history.Confirmed(p.MessageID)
		if p.key != dedupQueue { // a duplicate is routed to no queue
			w.history.Routed(p.MessageID, c.Routed)
		}
	}
}

// commit publishes a few messages in a transaction.
func (w *Workload) commit(a *agent, name string) {
	tx := a.ch.Tx()
	var ids []string
	for i := range 2 + a.rand.IntN(3) {
		queue := plainQueues[a.rand.IntN(len(plainQueues))]
		id := w.history.Publishing(name, i+1, queue)
		ids = append(ids, id)
		tx.Publish("", queue, client.Message{Body: history.Body(a.rand, id), MessageID: id})
	}
	w.history.Transaction(name, [2]string{}, ids...)
	ctx, cancel := context.WithTimeout(context.Background(), time.Duration(1+a.rand.IntN(10_000))*time.Millisecond)
	defer cancel()
	if _, err := tx.Commit(ctx); err == nil {
		w.history.Committed(name)
	}
}

// Consume starts a consumer that reads a queue over a series of connections until the consuming
// phase ends.
func (w *Workload) Consume(name, queue string, r *rand.Rand) {
	w.consumers.Go(func() {
		for generation := 1; w.consuming.Err() == nil; generation++ {
			a := w.connect(w.consuming, fmt.Sprintf("%s-%d", name, generation), r)
			if a == nil {
				return
			}
			w.consumeOnce(a, queue)
			if r.IntN(2) == 0 {
				w.cluster.Net.Reset(a.name)
			}
			_ = a.conn.Close(w.waiting)
		}
	})
}

// consumeOnce consumes on one connection. While faults are being injected it stops after a random
// time; afterwards it continues until the run ends.
func (w *Workload) consumeOnce(a *agent, queue string) {
	ctx, cancel := context.WithCancel(w.consuming)
	defer cancel()
	if w.faultPhase.Err() == nil {
		ctx, cancel = context.WithTimeout(ctx, time.Duration(200+a.rand.IntN(8000))*time.Millisecond)
		defer cancel()
		defer context.AfterFunc(w.faultPhase, cancel)()
	}
	if a.ch.Qos(ctx, uint32(1+a.rand.IntN(40)), false) != nil {
		return
	}
	consumer, err := a.ch.Consume(ctx, queue, client.ConsumeOptions{})
	if err != nil {
		return
	}
	var settling sync.WaitGroup
	defer settling.Wait()
	for {
		select {
		case d, ok := <-consumer.Deliveries():
			if !ok {
				if err := consumer.Err(); err != nil {
					w.history.Violation("consumer %s of queue %s ended: %v", a.name, queue, err)
				}
				return
			}
			id := w.recordDelivery(a, d)
			how, number := a.rand.IntN(100), a.rand.IntN(1<<30)
			settling.Go(func() { w.settle(ctx, a, d, id, how, number) })
		case <-ctx.Done():
			return
		}
	}
}

// recordDelivery verifies a delivery's body, records the delivery and returns its message ID.
func (w *Workload) recordDelivery(a *agent, d *client.Delivery) string {
	id := history.Read(d.Body)
	if id != d.MessageID {
		w.history.Violation("queue %s delivered a corrupt body: message id %q, %d bytes", d.Queue, d.MessageID, len(d.Body))
	}
	w.history.Delivered(a.name, d.Queue, d.MessageID, d.Redelivered, a.openedAt())
	return d.MessageID
}

// ack acknowledges a delivery and records the attempt and its result.
func (w *Workload) ack(ctx context.Context, d *client.Delivery) {
	w.history.Settling(d.Queue, d.MessageID, false)
	if d.Ack(ctx) == nil {
		w.history.Acked(d.Queue, d.MessageID)
	}
}

// settle acknowledges, rejects, ignores or requeues a delivery, or forwards it in a transaction.
// The parameter how, a random number from 0 to 99, selects the action.
func (w *Workload) settle(ctx context.Context, a *agent, d *client.Delivery, id string, how, number int) {
	if w.faultPhase.Err() != nil {
		how = 0
	}
	switch {
	case how < 75:
		w.ack(ctx, d)
	case how < 80:
		w.history.Settling(d.Queue, id, true)
		if d.Reject(ctx) == nil {
			w.history.Rejected(d.Queue, id)
		}
	case how < 84: // left unacknowledged until the connection ends
	case how < 88:
		to := plainQueues[number%len(plainQueues)]
		name := fmt.Sprintf("f%s-%d-%d", a.name, d.DeliveryTag, number)
		w.history.Publishing(name, 1, to)
		forward := name + ".1"
		w.history.Transaction(name, [2]string{d.Queue, id}, forward)
		tx := a.ch.Tx()
		tx.Publish("", to, client.Message{Body: history.Small(forward, 0), MessageID: forward})
		tx.Ack(d)
		if _, err := tx.Commit(ctx); err == nil {
			w.history.Committed(name)
		}
	default:
		_ = d.Nack(ctx, true)
	}
}

// Get starts a client that polls queues with basic.get until the consuming phase ends.
func (w *Workload) Get(name string, r *rand.Rand) {
	w.consumers.Go(func() {
		a := w.connect(w.consuming, name, r)
		if a == nil {
			return
		}
		got := w.queueNames(func(p plan) bool { return p.polled })
		for w.consuming.Err() == nil {
			pause(w.consuming, time.Duration(r.IntN(200))*time.Millisecond)
			ctx, cancel := context.WithTimeout(w.consuming, 5*time.Second)
			w.checkLimits(ctx, a)
			d, err := a.ch.Get(ctx, got[r.IntN(len(got))], false)
			if err == nil && d != nil {
				w.recordDelivery(a, d)
				w.ack(ctx, d)
			}
			cancel()
		}
		_ = a.conn.Close(w.waiting)
	})
}
