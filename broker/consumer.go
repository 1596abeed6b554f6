package broker

import (
	"bytes"
	"context"
	"errors"
	"time"

	"github.com/warrenmq/warren/broker/internal/format/reserved"
	"github.com/warrenmq/warren/broker/internal/internode/link"
	"github.com/warrenmq/warren/broker/internal/leader/clientsession"
	"github.com/warrenmq/warren/broker/internal/leader/dispatch"
	"github.com/warrenmq/warren/broker/internal/leader/unacked"
	"github.com/warrenmq/warren/broker/internal/limit/quota"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// Consumer holds the parameters of Channel.Consume.
type Consumer struct {
	Queue     string
	Tag       string // generated if empty
	AutoAck   bool
	Exclusive bool
	Priority  int64         // the highest-priority consumer with credit gets each message
	Timeout   time.Duration // acknowledgement timeout; 0 uses the queue's or the broker's
	// Arguments is a field table without its length prefix. Consume reads only those that start with
	// x-stream-; listings show all.
	Arguments []byte
}

// ReadArguments sets Priority and Timeout from x-priority and x-consumer-timeout in Arguments.
func (c *Consumer) ReadArguments(vhost string) error {
	integer := func(argument string) (int64, error) {
		value, found := amqp091.Table(c.Arguments).Lookup(argument)
		if !found {
			return 0, nil
		}
		number, ok := value.Int()
		if !ok {
			return 0, errorf(fsm.PreconditionFailed,
				"PRECONDITION_FAILED - invalid arg '%s' for queue '%s' in vhost '%s': \"expected integer, got %s\"",
				argument, c.Queue, vhost, value.TypeName())
		}
		return number, nil
	}
	var err error
	if c.Priority, err = integer("x-priority"); err != nil {
		return err
	}
	timeout, err := integer("x-consumer-timeout")
	if err == nil && timeout < 0 {
		err = errorf(fsm.PreconditionFailed,
			"PRECONDITION_FAILED - invalid arg 'x-consumer-timeout' for queue '%s' in vhost '%s': {value_negative,%d}",
			c.Queue, vhost, timeout)
	}
	c.Timeout = time.Duration(min(timeout, maxAckTimeout.Milliseconds())) * time.Millisecond
	return err
}

// consumer is a channel's subscription to a queue. It implements dispatch.Sink to receive the
// queue's messages.
type consumer struct {
	dispatch.Consumer
	id        uint64 // see link.Subscription; 0 unless the session is resumable
	tag       string
	channel   *Channel
	timeout   time.Duration // acknowledgement timeout; 0 for none
	arguments []byte
	object    quota.Object          // counted while the consumer is registered
	joined    bool                  // the dispatcher has accepted the consumer; guarded by the channel's mu
	source    *clientsession.Source // nil unless the client can resume the consumer itself
	adopted   link.Stamp            // when it joined under an earlier leader; zero if it joined under this one
	stopDrain func()                // nil unless a drain may be running; guarded by the channel's mu
}

// consumerOf returns the consumer that c is part of, or nil if c is nil.
func consumerOf(c *dispatch.Consumer) *consumer {
	if c == nil {
		return nil
	}
	return c.Sink.(*consumer)
}

// Writable implements dispatch.Sink.
func (c *consumer) Writable() bool { return c.channel.session.receiver.Writable() }

// Deliver implements dispatch.Sink. It assigns the delivery tag. The channel's mu is held.
func (c *consumer) Deliver(m *fsm.Message, age time.Duration) {
	ch, d := c.channel, c.Dispatcher
	ch.lastTag++
	if a := ch.session.attachment; a != nil {
		a.qos0.Delivered(len(m.Body), c.Owner != nil)
	}
	if !c.AutoAck || c.RemoteAck {
		if c.timeout > 0 {
			age = ch.session.leadership.age()
		}
		ch.unacked.Add(unacked.Delivery{Tag: ch.lastTag, Dispatcher: d, Consumer: &c.Consumer, Sequence: m.Sequence, Since: age})
	}
	if t := ch.session.leadership.tracing; t.Active() {
		t.Delivered(ch.session.traced, c.tag, tracedPlace(d), m)
	}
	ch.meter.CountDelivery(c.AutoAck, m.Redelivered)
	ch.session.stats.deliveries.Add(1)
	if m.Redelivered {
		ch.session.stats.redeliveries.Add(1)
	}
	ch.session.receiver.Deliver(Delivery{Channel: ch.ID, ConsumerTag: c.tag, Tag: ch.lastTag,
		Queue: d.Queue().Name, Quorum: d.Quorum(), Redelivered: m.Redelivered, Message: m,
		queue: d.Queue().Number, consumer: c.id, ticket: ch.ticketFor(c.source, m)})
}

// QueueDeleted implements dispatch.Sink.
func (c *consumer) QueueDeleted() {
	if ch := c.channel; ch.dropConsumer(c) {
		ch.notifyCancelled(c, Cancellation{Cause: QueueGone})
	}
}

// joinError converts an error of Dispatcher.Join to the error that the client receives.
func (l *leadership) joinError(d *dispatch.Dispatcher, err error) error {
	switch q := d.Queue(); {
	case errors.Is(err, dispatch.ErrClosed):
		return l.noQueue(q.Name, q.Vhost)
	case errors.Is(err, dispatch.ErrExclusive):
		return errorf(fsm.AccessRefused, "ACCESS_REFUSED - queue '%s' in vhost '%s' in exclusive use", q.Name, q.Vhost)
	}
	return err
}

// Consume starts a consumer and blocks until it is registered. started is called with the consumer
// tag before the first delivery. A duplicate tag or too many consumers fail with NotAllowed, which
// closes an AMQP connection.
func (ch *Channel) Consume(ctx context.Context, want Consumer, started func(tag string)) error {
	return ch.consume(ctx, want, 0, func(c *consumer) { started(c.tag) })
}

// consume is Consume for a consumer with an id.
func (ch *Channel) consume(ctx context.Context, want Consumer, id uint64, started func(*consumer)) error {
	if err := ch.session.permitConsuming(want.Queue); err != nil {
		return err
	}
	if want.Tag == "" {
		want.Tag = reserved.NewName("amq.ctag-")
	}
	ch.mu.Lock()
	err := ch.checkNewConsumer(want.Tag)
	ch.mu.Unlock()
	if err != nil {
		return err
	}
	name := want.Queue
	if ch.readsQoS0(&want) {
		_, name = ch.session.machine.MQTTQueues(ch.session.Vhost.Number, name)
	}
	_, d, err := ch.session.findDispatcher(ctx, name)
	if err != nil {
		return err
	}
	if l := ch.session.leadership; !l.node.LeaseValid() { // rule 10
		if err := l.verify(ctx); err != nil {
			return err
		}
	}
	options, err := ch.streamOptions(d, &want)
	if err != nil {
		return err
	}
	if err := ch.session.deliverPublished(ctx, d); err != nil {
		return err
	}
	if options.Cursor != "" {
		release, err := ch.session.reserve(fsm.PutCursor{Queue: d.Queue().Number, Name: options.Cursor})
		if err != nil {
			return err
		}
		defer release()
	}
	c := ch.newConsumer(d, want, id)
	_, others := d.Counts()
	c.object = ch.session.consumerObject(want.Arguments, others == 0, !c.Unlimited)
	if err := ch.session.admitObject(c.object); err != nil {
		return err
	}
	if ch.session.mqttID == "" { // MQTT redelivers only after a reconnect
		c.timeout = ch.session.leadership.ackTimeout(d.Queue().Number, want.Timeout)
	}
	if !d.IsStream() || options.Cursor != "" { // without a cursor, the client only needs its position
		c.source, c.AwaitRecord = ch.session.useSource(d, true, c.Exclusive)
		defer c.source.CountUsers(-1)
	}
	ch.mu.Lock()
	if err = ch.checkNewConsumer(want.Tag); err == nil {
		if ch.linkCredit.Load() {
			c.Link = new(dispatch.LinkCredit)
		} else {
			c.Prefetch = ch.prefetch
		}
		ch.addConsumer(c)
	}
	ch.mu.Unlock()
	if err != nil {
		ch.session.countObject(c.object, -1)
		return err
	}
	if ch.session.readsLocally() {
		err = ch.session.joinRemote(ctx, c, want.Arguments, func() { started(c) })
	} else if d.IsStream() {
		err = d.JoinStream(ctx, &c.Consumer, options, ch.session.submissions, func() { started(c) })
	} else {
		err = ch.session.join(ctx, c, func() { started(c) })
	}
	if err != nil {
		ch.mu.Lock()
		ch.removeConsumer(c)
		ch.mu.Unlock()
		return ch.session.leadership.joinError(d, err)
	}
	ch.mu.Lock()
	gone := ch.closed
	c.joined = true
	c.reportJoined()
	ch.mu.Unlock()
	if gone { // Close ran during Join and could not remove the consumer from the dispatcher.
		ch.session.leave(c)
	} else if !c.mayRead() { // revoked during Join
		ch.revoke(c, true)
	}
	return nil
}

// readsQoS0 reports whether a consumer is for the second queue of an MQTT queue; see link.QoS0Tag.
func (ch *Channel) readsQoS0(c *Consumer) bool { return c.AutoAck && ch.session.mqttID != "" }

// newConsumer returns a consumer without a prefetch count or timeout.
func (ch *Channel) newConsumer(d *dispatch.Dispatcher, want Consumer, id uint64) *consumer {
	c := &consumer{
		Consumer: dispatch.Consumer{Dispatcher: d, AutoAck: want.AutoAck,
			Exclusive: want.Exclusive && !d.IsStream(), // RabbitMQ's streams ignore the flag
			Priority:  want.Priority, RemoteAck: want.AutoAck && ch.session.attachment != nil, Unlimited: ch.readsQoS0(&want)},
		id:        id,
		tag:       want.Tag,
		channel:   ch,
		arguments: listedArguments(want.Arguments),
	}
	if a := ch.session.attachment; a != nil && ch.readsQoS0(&want) {
		c.Owner = a.spent.Owner
	}
	if c.Sink = c; d.IsStream() {
		c.StreamUnacked = &ch.session.streamUnacked
		if a := ch.session.attachment; a != nil {
			c.Skipped = func(next uint64) { a.event(&link.Event{Kind: link.Skipped, Channel: ch.ID, Number: id, Next: next}) }
		}
	}
	if a := ch.session.attachment; a != nil && (d.SingleActive() && ch.linkCredit.Load() || ch.session.readsLocally()) {
		c.Activity = func(on bool) { a.event(&link.Event{Kind: link.Activity, Channel: ch.ID, Number: id, On: on}) }
	}
	return c
}

// checkNewConsumer returns an error if the channel cannot add a consumer with the given tag. The
// caller holds mu.
func (ch *Channel) checkNewConsumer(tag string) error {
	switch {
	case ch.closed:
		return errorf(fsm.CommandInvalid, "CHANNEL_ERROR - channel %d is closed", ch.ID)
	case ch.consumers.Get(tag) != nil || ch.replies.address != "" && ch.replies.tag == tag:
		return errorf(fsm.NotAllowed, "NOT_ALLOWED - attempt to reuse consumer tag '%s'", tag)
	case ch.session.consumers.Load() >= maxConsumers:
		return errorf(fsm.NotAllowed, "NOT_ALLOWED - reached maximum (%d) of consumers per connection", maxConsumers)
	}
	return nil
}

// addConsumer registers a consumer with the channel. The caller holds mu.
func (ch *Channel) addConsumer(c *consumer) {
	ch.consumers.Set(c.tag, c)
	ch.window.Add(&c.Consumer)
	ch.session.consumers.Add(1)
	c.source.CountUsers(1)
	ch.noteTimeout(c.timeout)
}

// removeConsumer stops deliveries to a consumer and unregisters it, if it is registered. The caller
// holds mu.
func (ch *Channel) removeConsumer(c *consumer) {
	ch.window.Remove(&c.Consumer)
	c.endDrain()
	if ch.consumers.Get(c.tag) == c {
		ch.consumers.Delete(c.tag)
		c.report(fsm.EventConsumerDeleted)
		ch.session.consumers.Add(-1)
		c.source.CountUsers(-1)
		ch.session.countObject(c.object, -1)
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

// Cancel cancels a consumer. Messages that the session published earlier are delivered first, as
// far as the consumer can take them. Its unacknowledged deliveries stay outstanding on the channel.
// If it was the last consumer of an auto-delete queue, Cancel waits until the queue is deleted. An
// unknown tag is not an error.
func (ch *Channel) Cancel(ctx context.Context, tag string) error {
	ch.mu.Lock()
	c := ch.consumers.Get(tag)
	ch.mu.Unlock()
	if c != nil {
		if err := ch.session.deliverPublished(ctx, c.Dispatcher); err != nil {
			return err
		}
	}
	ch.mu.Lock()
	c = ch.consumers.Get(tag)
	if c != nil {
		ch.removeConsumer(c)
	} else if ch.replies.tag == tag {
		ch.endReplies()
	}
	ch.mu.Unlock()
	if c == nil {
		return nil
	}
	if err := ch.session.submissions.WaitFor(ctx, ch.session.leave(c)); err != nil {
		return err
	}
	return c.Dispatcher.Unsubscribed(ctx, &c.Consumer)
}

// CancelAndRelease is like Cancel, but also requeues the consumer's deliveries as unseen.
func (ch *Channel) CancelAndRelease(ctx context.Context, tag string) error {
	ch.mu.Lock()
	c := ch.consumers.Get(tag)
	ch.mu.Unlock()
	if c != nil {
		ch.release([]*consumer{c}, func(e unacked.Delivery) bool { return e.Consumer == &c.Consumer },
			"the consumer stopped before the application saw the message")
	}
	return ch.session.Settled(ctx)
}

// release cancels consumers, and requeues the matching deliveries as unseen. The requeues come first,
// so that the next active consumer starts with those messages.
func (ch *Channel) release(consumers []*consumer, matches func(unacked.Delivery) bool, reason string) {
	var tags []uint64
	var released unacked.Set
	ch.mu.Lock()
	for _, c := range consumers {
		ch.removeConsumer(c)
	}
	for e := range ch.unacked.All {
		if matches(e) {
			tags = append(tags, e.Tag)
		}
	}
	for _, tag := range tags {
		ch.unacked.Take(tag, tag, released.Add)
	}
	ch.mu.Unlock()
	for _, t := range released.Groups {
		ch.traceRequeue(&t, reason)
		t.Settler.Settle(ch.session.submissions, ch.allowedKind(fsm.Unseen), t.Consumers(), t.Sequences()...)
	}
	for _, c := range consumers {
		ch.session.leave(c)
	}
}

// notifyCancelled tells the client that a consumer was cancelled. It does nothing on a closed
// channel, whose number the client may have reused, or after the leadership has ended, which makes
// every queue look deleted.
func (ch *Channel) notifyCancelled(c *consumer, why Cancellation) {
	why.Channel, why.ConsumerTag, why.consumer = ch.ID, c.tag, c.id
	ch.mu.Lock()
	defer ch.mu.Unlock()
	if !ch.closed && ch.session.leadership.context.Err() == nil {
		ch.session.receiver.Cancelled(why)
	}
}

// cancelConsumer cancels a consumer on the broker's initiative, and tells the client why.
func (ch *Channel) cancelConsumer(c *consumer, why Cancellation) {
	if ch.dropConsumer(c) {
		ch.session.leave(c)
		ch.notifyCancelled(c, why)
	}
}

// dropConsumer removes a consumer on the broker's initiative and reports whether the client must be
// told.
func (ch *Channel) dropConsumer(c *consumer) bool {
	ch.mu.Lock()
	defer ch.mu.Unlock()
	known := ch.consumers.Get(c.tag) == c && !ch.closed
	ch.removeConsumer(c)
	return known
}
