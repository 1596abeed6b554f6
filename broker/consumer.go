package broker

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/internal/proposer"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// ReadArguments sets Priority and Timeout from x-priority and x-consumer-timeout in Arguments.
func (c *Consumer) ReadArguments(vhost string) error {
	integer := func(argument string) (int64, error) {
		v, found := amqp091.Table(c.Arguments).Lookup(argument)
		if !found {
			return 0, nil
		}
		number, ok := v.Int()
		if !ok {
			return 0, errorf(fsm.PreconditionFailed, "PRECONDITION_FAILED - invalid arg '%s' for queue '%s' in vhost '%s': \"expected integer, got %s\"",
				argument, c.Queue, vhost, v.TypeName())
		}
		return number, nil
	}
	var err error
	if c.Priority, err = integer("x-priority"); err != nil {
		return err
	}
	timeout, err := integer("x-consumer-timeout")
	if err == nil && timeout < 0 {
		err = errorf(fsm.PreconditionFailed, "PRECONDITION_FAILED - invalid arg 'x-consumer-timeout' for queue '%s' in vhost '%s': {value_negative,%d}",
			c.Queue, vhost, timeout)
	}
	c.Timeout = time.Duration(min(timeout, maxAckTimeout.Milliseconds())) * time.Millisecond
	return err
}

// consumer is one subscription of a channel to a queue.
type consumer struct {
	tag        string
	channel    *Channel
	dispatcher *view
	autoAck    bool
	exclusive  bool
	priority   int64
	timeout    time.Duration // within which its deliveries must be settled; 0: none
	arguments  []byte
	prefetch   uint32       // 0: no bound
	unacked    uint32       // guarded by the channel's mu
	cancelled  bool         // guarded by the channel's mu
	share      *creditShare // nil unless a limited queue counts its credit; guarded by the channel's mu
	parked     atomic.Bool  // it was found to take nothing, and what changes that has not come; written with the channel's mu held
}

// ready reports whether the consumer can take a message now. If it cannot, it is parked and skipped
// without locking until it is unparked.
func (c *consumer) ready() bool {
	if c.parked.Load() {
		return false
	}
	ch := c.channel
	ch.mu.Lock()
	defer ch.mu.Unlock()
	ready := !c.cancelled && !ch.closed && c.hasCredit() && ch.session.receiver.Writable()
	c.parked.Store(!ready)
	return ready
}

// hasCredit reports whether the prefetch counts allow another delivery. An auto-ack consumer uses
// no credit, but still waits while the window's limit is reached. The caller holds the window's
// lock.
func (c *consumer) hasCredit() bool {
	ch := c.channel
	return (c.autoAck || c.prefetch == 0 || c.unacked < c.prefetch) && (ch.limit == 0 || uint32(ch.used) < ch.limit)
}

// unpark makes the dispatcher consider the consumer again. The caller holds the window's lock.
func (c *consumer) unpark() {
	c.parked.Store(false)
	c.dispatcher.wake()
}

// useCredit takes the credit for one delivery. The caller holds the window's lock.
func (c *consumer) useCredit() {
	c.unacked++
	c.channel.used++
	c.addCredit(-1)
}

// ReleaseCredit returns the credit for one delivery. If the window was full, its other consumers
// are unparked too. The caller holds the window's lock.
func (c *consumer) release() {
	ch := c.channel
	c.unacked--
	ch.used--
	c.addCredit(1)
	c.unpark()
	if ch.limit > 0 && uint32(ch.used) == ch.limit-1 {
		ch.unpark()
	}
}

// Unpark makes the dispatchers consider all consumers of the window again, for example after their
// connection has become writable. The caller holds the lock.
func (ch *Channel) unpark() {
	for _, c := range ch.consumers {
		c.unpark()
	}
}

// idle reports whether the consumer has no unacknowledged deliveries.
func (c *consumer) idle() bool {
	c.channel.mu.Lock()
	defer c.channel.mu.Unlock()
	return c.unacked == 0
}

// Join starts deliveries to a consumer that was added to a Window. It first waits until the
// consumer's presence (rule 12) and a delivery mark (rule 11) are in the replicated state. started
// is called before the first delivery. Join fails with ErrClosed or ErrExclusive, or with the error
// of ctx or the submission queue.
func (v *view) join(ctx context.Context, c *consumer, started func()) error {
	v.mu.Lock()
	for v.deleting != nil {
		deleting := v.deleting
		v.mu.Unlock()
		select {
		case <-deleting:
		case <-ctx.Done():
			return ctx.Err()
		}
		v.mu.Lock()
	}
	if v.closed {
		v.mu.Unlock()
		return v.notFound()
	}
	if v.exclusive != nil || c.exclusive && (v.single || v.consumers.n+v.joining > 0) {
		v.mu.Unlock()
		return errorf(fsm.AccessRefused, "ACCESS_REFUSED - queue '%s' in vhost '%s' in exclusive use", v.queue.Name, v.queue.Vhost)
	}
	if c.exclusive {
		v.exclusive = c
	}
	v.joining++
	if !v.present {
		v.present = true
		v.submitPresence(true)
	}
	v.extendMark(v.cursor)
	v.mu.Unlock()

	err := v.leadership.system.Barrier(ctx)
	v.mu.Lock()
	v.joining--
	if err == nil && v.closed {
		err = v.notFound()
	}
	if err != nil {
		if v.noteLeft(c) {
			v.submitPresence(false)
		}
		v.mu.Unlock()
		return err
	}
	v.expireZeroTTL()
	v.consumers.add(c)
	v.countCredit(c)
	v.balance()
	started()
	if !v.running {
		v.running = true
		v.leadership.start(v.run)
	}
	v.mu.Unlock()
	v.leadership.broker.stats.consumers.Add(1)
	v.wake()
	return nil
}

// Leave stops deliveries to a consumer. Its unacknowledged deliveries stay unacknowledged. client
// is the submission queue of the consumer's session.
//
// Leave returns two positions to wait for, each 0 if there is none: deleted, in client, if an
// auto-delete queue is deleted with its last consumer, and autoAcked, in the system queue, for the
// acknowledgements of an auto-ack consumer's deliveries.
func (v *view) leave(c *consumer) (gone, autoAcked uint64) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if c.autoAck {
		autoAcked = v.autoAcked
	}
	if !v.consumers.remove(c) { // the dispatcher is closed
		return 0, autoAcked
	}
	if v.active == c {
		v.active = nil
	}
	if v.single {
		v.wake() // the active consumer may change or resume
	}
	c.leavePool()
	v.balance()
	v.leadership.broker.stats.consumers.Add(-1)
	switch {
	case !v.noteLeft(c):
	case v.queue.AutoDelete:
		gone = v.autoDelete(c)
	default:
		v.submitPresence(false)
	}
	return gone, autoAcked
}

// noteLeft records that a consumer has left or failed to join, and reports whether it was the last
// one. The caller holds mu.
func (v *view) noteLeft(c *consumer) bool {
	if v.exclusive == c {
		v.exclusive = nil
	}
	last := v.present && !v.closed && v.consumers.n+v.joining == 0
	if last {
		v.present = false
	}
	return last
}

// submitPresence records in the replicated state that the first consumer has joined or the last has
// left. The system queue keeps these commands in order. The caller holds mu.
func (v *view) submitPresence(present bool) {
	c := fsm.ConsumerPresence{Queue: v.queue.Number, Present: present}
	v.leadership.system.Post(c)
}

// autoDelete deletes an auto-delete queue after its last consumer has left, and returns the
// command's position in client. Using the client's submission queue orders the deletion after the
// client's rejections, which would otherwise produce no dead letters. Join waits until the command
// is applied. The caller holds mu.
func (v *view) autoDelete(last *consumer) uint64 {
	deleting := make(chan struct{})
	v.deleting = deleting
	c := fsm.ConsumerPresence{Queue: v.queue.Number}
	lane := last.channel.session.submissions
	if err := lane.Submit(context.Background(), false, proposer.Submission{Command: c, Size: fsm.Size(c), Done: CompleterFunc(func(fsm.Result) {
		v.mu.Do(func() {
			v.deleting = nil
			close(deleting)
		})
	})}); err != nil { // the leadership has ended
		v.deleting = nil
		close(deleting)
	}
	return lane.Position()
}

func (v *view) notFound() error { return v.leadership.noQueue(v.queue.Name, v.queue.Vhost) }
