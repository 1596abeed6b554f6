package chaos

import (
	"context"
	"fmt"
	"time"

	"github.com/warrenmq/warren/broker/history"
	"github.com/warrenmq/warren/cmd/internal/host/poll"
	"github.com/warrenmq/warren/cmd/internal/tools/chaos/clients"
)

// consume consumes from a queue on a series of sessions until the consuming phase ends.
func (a *agent) consume(queue string) {
	for generation := 1; a.consuming.Err() == nil; generation++ {
		name := fmt.Sprintf("%s-%d", a.name, generation)
		s, err := a.protocol.Open(a.consuming, name, a.recordSettlement)
		if err != nil {
			return // the consuming phase is over
		}
		ctx, cancel := context.WithCancel(a.consuming)
		if a.disrupting.Err() == nil {
			ctx, cancel = context.WithTimeout(a.disrupting, a.randomDuration(200*time.Millisecond, 10*time.Second))
		}
		a.consumeOn(ctx, s, name, queue)
		cancel()
		a.disconnect(s)
	}
}

// consumeOn consumes on one session until the session ends or ctx is done.
func (a *agent) consumeOn(ctx context.Context, s clients.Session, name, queue string) {
	c, err := s.Consume(a.consuming, queue, 1+a.rand.IntN(200))
	if err != nil {
		a.reportUnexpected("consuming from queue "+queue, err)
	}
	if c == nil {
		return
	}
	for {
		d, err := c.Next(ctx)
		if err != nil {
			a.reportUnexpected("receiving from queue "+queue, err)
		}
		if d == nil {
			return
		}
		a.recordDelivery(name, d)
		a.settle(s, d)
	}
}

// settle acknowledges, rejects, holds or requeues a delivery at random. During the final drain it
// always acknowledges.
func (a *agent) settle(s clients.Session, d *clients.Delivery) {
	how := a.rand.IntN(100)
	switch {
	case a.disrupting.Err() != nil || how < 88:
		a.settleAndRecord(s, d, clients.Ack)
	case how < 90:
		a.settleAndRecord(s, d, clients.Reject)
	case how < 92: // left unacknowledged until the session ends
	default:
		a.history.Note("%s is requeued to %s", d.ID, d.Queue)
		s.Settle(d, clients.Requeue)
	}
}

// settleAndRecord acknowledges or rejects a delivery and records the attempt in the history.
func (w *workload) settleAndRecord(s clients.Session, d *clients.Delivery, how clients.Disposition) {
	w.history.Settling(d.Queue, d.ID, how == clients.Reject)
	s.Settle(d, how)
}

// get polls queues for single messages, on a series of sessions, until the publishing phase ends.
// It fetches some of the messages in a transaction that also publishes a message.
func (a *agent) get() {
	queues := queueNames(a.queues, func(p queueSpec) bool { return p.polled })
	for generation := 1; a.publishing.Err() == nil; generation++ {
		name := fmt.Sprintf("%s-%d", a.name, generation)
		s, err := a.protocol.Open(a.publishing, name, a.recordSettlement)
		if err != nil {
			return // the publishing phase is over
		}
		for number := 1; a.publishing.Err() == nil && a.rand.IntN(50) > 0; number++ {
			poll.Sleep(a.publishing, a.randomDuration(time.Millisecond, 40*time.Millisecond))
			queue := queues[a.rand.IntN(len(queues))]
			if a.rand.IntN(3) == 0 && !a.external {
				if !a.move(s, name, number, queue) {
					break
				}
				continue
			}
			d, err := s.Get(a.waiting, queue)
			if err != nil {
				a.reportUnexpected("polling queue "+queue, err)
				break
			}
			if d != nil {
				a.recordDelivery(name, d)
				a.settle(s, d)
			}
		}
		a.disconnect(s)
	}
}

// move fetches and acknowledges one message, and publishes another, in a single transaction. It
// returns false if the session has ended.
func (a *agent) move(s clients.Session, name string, number int, queue string) bool {
	tx, ok := s.Begin(a.waiting)
	if !ok {
		return false
	}
	d, err := tx.Get(a.waiting, queue)
	if err != nil {
		a.reportUnexpected("polling queue "+queue, err)
	}
	if d == nil {
		tx.Rollback()
		return err == nil
	}
	a.recordDelivery(name, d)
	name = fmt.Sprintf("%s-m%d", name, number)
	to := a.plainQueues()[a.rand.IntN(3)]
	id := a.history.Publishing(name, 1, to)
	a.history.Transaction(name, [2]string{queue, d.ID}, id)
	tx.Publish(clients.Publish{Key: to, ID: id, Body: history.Small(id, 0)})
	a.commitAndRecord(tx, name)
	return true
}
