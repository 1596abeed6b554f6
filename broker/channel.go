package broker

import (
	"bytes"
	"context"
	"sync"
	"time"

	"github.com/warrenmq/warren/fsm"
)

// Delivery is a message delivered to a consumer or returned by a get. Its slices must not be
// modified.
type Delivery struct {
	Channel     uint32
	ConsumerTag string // empty for a get
	Tag         uint64
	Queue       string
	Quorum      bool // the queue was declared with x-queue-type quorum
	Redelivered bool
	Message     *fsm.Message
}

// Receiver is the broker's interface for writing to a client connection. Its methods are called
// with broker locks held, so they must not block or call back into the broker.
type Receiver interface {
	// Deliver writes a delivery. It may retain the slices that d.Message refers to, but not
	// d.Message itself. The slices of a direct reply belong to the publisher and must not be
	// retained.
	Deliver(d Delivery)
	// Writable reports whether the output buffer can take more deliveries. After it has returned
	// false, the front end calls Session.Drained once the buffer has drained.
	Writable() bool
	// Full reports whether the output buffer is so full that gets must wait.
	Full() bool
	// Cancelled reports that the broker cancelled a consumer. The consumer receives no further
	// deliveries, and its tag can be reused.
	Cancelled(c Cancellation)
}

// Cancellation describes a consumer that the broker cancelled on its own initiative.
type Cancellation struct {
	Channel     uint32
	ConsumerTag string
	Cause       Cause
	Timeout     time.Duration // the exceeded timeout, if Cause is AckTimeout
}

// Cause is the reason why the broker cancelled a consumer.
type Cause uint8

// The causes of a Cancellation.
const (
	QueueGone  Cause = iota + 1 // the queue was deleted
	AckTimeout                  // a delivery was not settled in time and has been requeued
)

// Channel is the protocol-independent part of a client channel: its delivery tags, prefetch counts
// and consumers. Safe for concurrent use.
type Channel struct {
	ID      uint32
	session *Session

	mu         sync.Mutex
	closed     bool
	lastTag    uint64
	unacked    outstanding // bounded only by the client's prefetch counts
	held       map[*Held]struct{}
	used       int
	consumers  map[string]*consumer
	replies    replyConsumer
	prefetch   uint32 // prefetch count for new consumers
	limit      uint32
	minTimeout time.Duration // shortest ack timeout of any consumer so far; 0 if none
	mode       Mode

	shares        map[*view]*creditShare
	creditChanged map[*view]struct{}
}

// deliver gives a message to a consumer; false when the consumer is gone or has no credit. The
// caller holds the view's lock.
func (ch *Channel) deliver(c *consumer, v *view, m *fsm.Message) bool {
	ch.mu.Lock()
	defer ch.mu.Unlock()
	if ch.closed || c.cancelled || !c.hasCredit() { // another queue may have used up the channel's credit since it was picked
		return false
	}
	ch.lastTag++
	if !c.autoAck {
		u := unacked{dispatcher: v, consumer: c, sequence: m.Sequence, since: v.age}
		if c.timeout > 0 {
			u.since = ch.session.leadership.age()
		}
		ch.unacked.add(ch.lastTag, u)
		c.useCredit()
	}
	stats := &ch.session.leadership.broker.stats
	stats.deliveries.Add(1)
	if m.Redelivered {
		stats.redeliveries.Add(1)
	}
	ch.session.receiver.Deliver(Delivery{Channel: ch.ID, ConsumerTag: c.tag, Tag: ch.lastTag, Queue: v.queue.Name, Quorum: v.quorum, Redelivered: m.Redelivered, Message: m})
	return true
}

// Qos sets the prefetch count, which limits unacknowledged deliveries. It applies to the whole
// channel if perChannel is set, and otherwise to each consumer started afterwards. Zero means no
// limit.
func (ch *Channel) Qos(count uint32, perChannel bool) {
	ch.mu.Lock()
	defer ch.unlockAndClaim()
	if !perChannel {
		ch.prefetch = count
		return
	}
	ch.limit = count
	ch.updateShares()
	ch.unpark()
}

// Consumer holds the parameters of Channel.Consume.
type Consumer struct {
	Queue     string
	Tag       string // generated if empty
	AutoAck   bool
	Exclusive bool
	Priority  int64         // the highest-priority consumer with credit gets each message
	Timeout   time.Duration // acknowledgement timeout; 0 uses the queue's or the broker's
	Arguments []byte        // shown in listings only; a field table without its length prefix
}

// Consume starts a consumer and blocks until it is registered. started is called with the consumer
// tag before the first delivery. A duplicate tag or too many consumers fail with NotAllowed, which
// closes an AMQP connection.
func (ch *Channel) Consume(ctx context.Context, want Consumer, started func(tag string)) error {
	tag := want.Tag
	if tag == "" {
		tag = generateName("amq.ctag-")
	}
	ch.mu.Lock()
	err := ch.checkNewConsumer(tag)
	ch.mu.Unlock()
	if err != nil {
		return err
	}
	_, v, err := ch.session.findQueue(ctx, want.Queue)
	if err != nil {
		return err
	}
	if err := ch.session.deliverPublished(ctx, v); err != nil {
		return err
	}
	c := &consumer{tag: tag, channel: ch, dispatcher: v, autoAck: want.AutoAck, exclusive: want.Exclusive, priority: want.Priority,
		arguments: listedArguments(want.Arguments), timeout: v.ackTimeout(want.Timeout)}
	ch.mu.Lock()
	if err = ch.checkNewConsumer(tag); err == nil {
		c.prefetch = ch.prefetch
		ch.addConsumer(c)
		if c.timeout > 0 && (ch.minTimeout == 0 || c.timeout < ch.minTimeout) {
			ch.minTimeout = c.timeout
			ch.session.leadership.hasTimeouts.Store(true)
		}
	}
	ch.mu.Unlock()
	if err != nil {
		return err
	}
	if err := v.join(ctx, c, func() { started(tag) }); err != nil {
		ch.mu.Lock()
		ch.removeConsumer(c)
		ch.mu.Unlock()
		return err
	}
	ch.mu.Lock()
	gone := ch.closed
	ch.mu.Unlock()
	if gone { // Close ran during Join and could not remove the consumer from the dispatcher.
		ch.session.leave(c)
	}
	return nil
}

// checkNewConsumer returns an error if the channel cannot add a consumer with the given tag. The
// caller holds mu.
func (ch *Channel) checkNewConsumer(tag string) error {
	switch {
	case ch.closed:
		return errorf(fsm.CommandInvalid, "CHANNEL_ERROR - channel %d is closed", ch.ID)
	case ch.consumers[tag] != nil || ch.replies.address != "" && ch.replies.tag == tag:
		return errorf(fsm.NotAllowed, "NOT_ALLOWED - attempt to reuse consumer tag '%s'", tag)
	case ch.session.consumers.Load() >= maxConsumers:
		return errorf(fsm.NotAllowed, "NOT_ALLOWED - reached maximum (%d) of consumers per connection", maxConsumers)
	}
	return nil
}

// addConsumer registers a consumer with the channel. The caller holds mu.
func (ch *Channel) addConsumer(c *consumer) {
	ch.consumers[c.tag] = c
	ch.session.consumers.Add(1)
}

// removeConsumer stops deliveries to a consumer and unregisters it, if it is registered. The caller
// holds mu.
func (ch *Channel) removeConsumer(c *consumer) {
	if ch.consumers[c.tag] == c {
		delete(ch.consumers, c.tag)
		ch.session.consumers.Add(-1)
	}
}

// listedArguments returns a copy of a consumer's arguments for listings, or nil if they are too
// large to keep.
func listedArguments(arguments []byte) []byte {
	if len(arguments) > maxListedArguments {
		return nil
	}
	return bytes.Clone(arguments)
}

// Cancel cancels a consumer after delivering what it can take of the session's earlier publishes.
// Its unacknowledged deliveries stay outstanding on the channel. If it was the last consumer of an
// auto-delete queue, Cancel waits until the queue is deleted. An unknown tag is not an error.
func (ch *Channel) Cancel(ctx context.Context, tag string) error {
	ch.mu.Lock()
	c := ch.consumers[tag]
	ch.mu.Unlock()
	if c != nil {
		if err := ch.session.deliverPublished(ctx, c.dispatcher); err != nil {
			return err
		}
	}
	ch.mu.Lock()
	c = ch.consumers[tag]
	if c != nil {
		ch.removeConsumer(c)
		c.cancelled = true
	} else if ch.replies.tag == tag {
		ch.endReplies()
	}
	ch.mu.Unlock()
	if c == nil {
		return nil
	}
	return ch.session.submissions.WaitFor(ctx, ch.session.leave(c))
}

// cancelled takes a consumer out whose queue is gone and tells the client.
func (ch *Channel) cancelled(c *consumer) {
	if ch.dropConsumer(c) {
		ch.notifyCancelled(Cancellation{Channel: ch.ID, ConsumerTag: c.tag, Cause: QueueGone})
	}
}

// notifyCancelled tells the client that a consumer was cancelled. It does nothing on a closed
// channel, whose number the client may have reused.
func (ch *Channel) notifyCancelled(c Cancellation) {
	ch.mu.Lock()
	defer ch.mu.Unlock()
	if !ch.closed {
		ch.session.receiver.Cancelled(c)
	}
}

// dropConsumer removes a consumer on the broker's initiative and reports whether the client must be
// told.
func (ch *Channel) dropConsumer(c *consumer) bool {
	ch.mu.Lock()
	defer ch.mu.Unlock()
	known := ch.consumers[c.tag] == c && !ch.closed
	ch.removeConsumer(c)
	c.cancelled = true
	return known
}

// Get takes the first ready message of a queue and reports whether there was one. It calls answer
// with the delivery and the number of messages still ready, before the delivery can be settled or
// requeued.
func (ch *Channel) Get(ctx context.Context, queue string, autoAck bool, answer func(*Delivery, uint64)) (found bool, err error) {
	s := ch.session
	if err := s.submissions.WaitVisible(ctx); err != nil {
		return false, err
	}
	s.buried(ctx)
	info, v, err := s.findQueue(ctx, queue)
	if err != nil {
		return false, err
	}
	if v.single && v.quorum {
		return false, errorf(fsm.ResourceLocked, "RESOURCE_LOCKED - cannot obtain access to locked queue '%s' in vhost '%s'. basic.get operations are not supported by quorum queues with single active consumer", queue, s.Vhost.Name)
	}
	if s.leadership.broker.machine.Expires(info.Number) {
		s.leadership.system.Post(fsm.UseQueue{Queue: info.Number})
	}
	if err := s.leadership.verify(ctx); err != nil {
		return false, err
	}
	if err := v.handOut(ctx); err != nil { // who waited for a message comes first
		return false, err
	}
	v.mu.Lock()
	v.expireZeroTTL()
	v.mu.Unlock()
	for mended := false; ; {
		reserved, err := v.lockWithBudget(ctx, s.receiver)
		if err != nil {
			return false, err
		}
		m, ok, retry, err := v.takeForGet(ctx, ch)
		if !ok {
			s.leadership.broker.outgoing.Release(reserved)
		}
		if err != nil {
			v.mu.Unlock()
			return false, err
		}
		if ok {
			v.unacked.add(m.Sequence)
			v.delivered++
			v.lastSize = len(m.Body)
			ch.mu.Lock()
			if ch.closed {
				ok = false
			} else {
				ch.lastTag++
				if !autoAck {
					ch.unacked.add(ch.lastTag, unacked{dispatcher: v, sequence: m.Sequence, since: s.leadership.age()})
				}
				ready := uint64(0)
				if now, there := s.leadership.broker.machine.QueueByNumber(info.Number); there {
					ready = now.Messages - min(now.Messages, s.leadership.reportedUnacked(now, uint64(v.unacked.n)))
				}
				s.leadership.broker.stats.deliveries.Add(1)
				answer(&Delivery{Channel: ch.ID, Tag: ch.lastTag, Queue: v.queue.Name, Quorum: v.quorum, Redelivered: m.Redelivered, Message: &m}, ready)
			}
			ch.mu.Unlock()
			v.mu.Unlock()
			s.leadership.broker.outgoing.Release(reserved)
			switch {
			case !ok:
				v.Settle(s.submissions, fsm.Return, nil, m.Sequence)
			case autoAck:
				v.Settle(s.submissions, fsm.Acknowledge, nil, m.Sequence)
			}
			return ok, nil
		}
		waiting, damage := retry || v.pendingMark > v.mark || v.frozen > 0, v.readErr
		v.mu.Unlock()
		switch {
		case damage != nil && mended:
			return false, corruptionError(v.queue.Name, v.queue.Vhost, damage)
		case damage != nil:
			if err := s.leadership.awaitRepair(ctx, v.queue.Name, v.queue.Vhost, damage); err != nil {
				return false, err
			}
			mended = true
			v.mu.Lock()
			v.delay = time.Time{}
			v.mu.Unlock()
			continue
		}
		if !waiting {
			return false, nil
		}
		// The mark, or what froze the queue, is on its way in the log: behind it comes this.
		if err := s.leadership.system.Barrier(ctx); err != nil {
			return false, err
		}
	}
}

// Close cancels the channel's consumers and requeues its unacknowledged deliveries. It does not
// wait until that is applied; use Session.Settled to wait.
func (ch *Channel) Close() {
	ch.mu.Lock()
	if ch.closed {
		ch.mu.Unlock()
		return
	}
	ch.closed = true
	consumers := ch.consumers
	ch.session.consumers.Add(-int64(len(consumers)))
	ch.consumers = map[string]*consumer{} // A concurrent Consume sees that the channel is closed and removes its own consumer.
	ch.endReplies()
	var requeued deliverySet
	for e := range ch.unacked.all {
		requeued.add(e)
	}
	for h := range ch.held { // settled in an uncommitted transaction
		h.owner = nil
		for e := range h.all {
			requeued.add(e)
		}
	}
	ch.unacked, ch.held = outstanding{}, nil
	ch.mu.Unlock()
	for _, t := range requeued.list { // Requeue before leaving: a queue's next active consumer waits for requeues in flight.
		t.dispatcher.Settle(ch.session.submissions, fsm.Return, nil, t.sequences()...)
	}
	for _, c := range consumers {
		ch.session.leave(c)
	}
	ch.session.removeChannel(ch)
}
