package dispatch

import (
	"context"
	"errors"

	"github.com/warrenmq/warren/broker/internal/leader/proposer"
	"github.com/warrenmq/warren/fsm"
)

// The errors of Join and Rejoin.
var (
	ErrClosed    = errors.New("the dispatcher is closed")
	ErrExclusive = errors.New("the queue is in exclusive use")
)

// Join starts deliveries to a consumer that was added to a Window. It first waits until the
// consumer's presence (rule 12) and its delivery marks (rule 11) are in the replicated state. started
// is called before the first delivery. Join fails with ErrClosed or ErrExclusive, or with the error
// of ctx or the submission queue.
func (d *Dispatcher) Join(ctx context.Context, c *Consumer, started func()) error {
	if h := d.hold.Load(); h != nil && (h.exclusive || c.Exclusive) { // the outcome depends on who returns
		if err := d.AwaitRelease(ctx); err != nil {
			return err
		}
	}
	d.mu.Lock()
	for d.deleting != nil {
		deleting := d.deleting
		d.mu.Unlock()
		select {
		case <-deleting:
		case <-ctx.Done():
			return ctx.Err()
		}
		d.mu.Lock()
	}
	if err := d.admit(c); err != nil {
		d.mu.Unlock()
		return err
	}
	d.announce(true) // shares the barrier's entry
	d.joining++
	d.mu.Unlock()

	err := d.env.System.Barrier(ctx)
	if err == nil && c.AwaitRecord != nil {
		err = c.AwaitRecord(ctx)
	}
	d.mu.Lock()
	d.joining--
	if err == nil && d.closed {
		err = ErrClosed
	}
	if err != nil {
		if d.noteLeft(c) {
			d.submitAbsence()
		}
		d.mu.Unlock()
		return err
	}
	d.enlist(c)
	started()
	d.startDeliveries(c)
	d.mu.Unlock()
	d.env.Consumers.Add(1)
	return nil
}

// admit checks that a consumer may join, and if so marks its first deliveries. The caller
// holds mu.
func (d *Dispatcher) admit(c *Consumer) error {
	if d.closed || c.Reader != nil && !c.Reader.cursor.isCurrent() {
		return ErrClosed
	}
	if d.exclusive != nil || c.Exclusive && (d.single || d.consumers.n+d.joining > 0) {
		return ErrExclusive
	}
	if c.Exclusive {
		d.exclusive = c
	}
	d.markForConsumer(c)
	return nil
}

// announce submits the consumers' presence, if needed. The caller holds mu.
func (d *Dispatcher) announce(lazy bool) {
	if !d.present {
		d.present = true
		s := proposer.NewSubmission(fsm.ConsumerPresence{Queue: d.queue.Number, Present: true}, nil)
		s.Lazy = lazy
		_ = d.env.System.Submit(context.Background(), false, s) // fails only after the leadership has ended
	}
}

// enlist makes an admitted consumer eligible for deliveries. The caller holds mu.
func (d *Dispatcher) enlist(c *Consumer) {
	d.expireZeroTTL()
	d.consumers.add(c)
	d.countCredit(c)
	d.balance()
}

// startDeliveries starts or wakes the delivery loop for consumers that were just added. The caller
// holds mu.
func (d *Dispatcher) startDeliveries(added ...*Consumer) {
	if d.IsHeld() {
		return
	}
	d.reportActive(added...)
	if d.stream != nil {
		d.addReaders(added)
	}
	d.running.Store(true)
	d.Wake()
}

// Leave stops deliveries to a consumer. Its unacknowledged deliveries stay unacknowledged. client
// is the submission queue of the consumer's session.
//
// Leave returns two positions that the caller can pass to Queue.WaitFor, each 0 if there is nothing
// to wait for. deleted is the position in client of the command that deletes an auto-delete queue
// after its last consumer. autoAcked is the position in Env.System of the last acknowledgement for
// an auto-ack consumer without RemoteAck.
func (d *Dispatcher) Leave(c *Consumer, client *proposer.Queue) (deleted, autoAcked uint64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if c.acksItself() {
		autoAcked = d.autoAcked
	}
	if !d.consumers.remove(c) { // the consumer is still joining, or the dispatcher is closed
		return 0, autoAcked
	}
	delete(d.draining, c)
	if d.active == c {
		d.active = nil
	}
	if d.single {
		d.reportActive()
		d.Wake() // the active consumer may change or resume
	}
	if c.Reader != nil {
		d.removeReader(c.Reader, client)
	}
	c.leavePool()
	d.balance()
	d.watchMarks()
	d.env.Consumers.Add(-1)
	d.env.watchers.notify(d.queue.Number)
	switch {
	case !d.noteLeft(c):
	case d.queue.AutoDelete:
		deleted = d.autoDelete(client)
	default:
		d.reduceMarks(0, false)
		d.submitAbsence()
	}
	return deleted, autoAcked
}

// Retain keeps an auto-delete queue until release is called, also if its last consumer leaves.
func (d *Dispatcher) Retain() (release func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.retained++
	return func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.retained--
		if d.noteLeft(nil) {
			d.submitAbsence()
		}
	}
}

// noteLeft records that a consumer has left or failed to join, and reports whether it was the last
// one. The caller holds mu.
func (d *Dispatcher) noteLeft(c *Consumer) bool {
	if d.exclusive == c {
		d.exclusive = nil
	}
	last := d.present && !d.closed && d.consumers.n+d.joining+d.retained == 0
	if last {
		d.present = false
	}
	return last
}

// submitAbsence records in the replicated state that the last consumer has left. The system queue
// orders this command with those of announce. The caller holds mu.
func (d *Dispatcher) submitAbsence() { d.env.System.Post(fsm.ConsumerPresence{Queue: d.queue.Number}) }

// autoDelete deletes an auto-delete queue after its last consumer has left, and returns the
// command's position in the client's submission queue. Using that queue orders the deletion after
// the client's rejections, which would otherwise produce no dead letters. Join waits until the
// command is applied. The caller holds mu.
func (d *Dispatcher) autoDelete(client *proposer.Queue) uint64 {
	deleting := make(chan struct{})
	d.deleting = deleting
	c := fsm.ConsumerPresence{Queue: d.queue.Number}
	done := proposer.CompleterFunc(func(fsm.Result) {
		d.mu.Do(func() {
			d.deleting = nil
			close(deleting)
		})
	})
	if err := client.Submit(context.Background(), false, proposer.NewSubmission(c, done)); err != nil {
		// The leadership has ended.
		d.deleting = nil
		close(deleting)
	}
	return client.Position()
}

// BlockJoins makes Join wait until unblock is called, so that the queue can be deleted while it is
// unused. It returns false if the queue has consumers or is already being deleted.
func (d *Dispatcher) BlockJoins() (unblock func(), ok bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.deleting != nil || d.consumers.n+d.joining > 0 {
		return nil, false
	}
	deleting := make(chan struct{})
	d.deleting = deleting
	return func() {
		d.mu.Lock()
		d.deleting = nil
		d.mu.Unlock()
		close(deleting)
	}, true
}
