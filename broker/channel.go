package broker

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/internal/format/failure"
	"github.com/warrenmq/warren/broker/internal/leader/browse"
	"github.com/warrenmq/warren/broker/internal/leader/dispatch"
	"github.com/warrenmq/warren/broker/internal/leader/unacked"
	"github.com/warrenmq/warren/broker/internal/limit/smallmap"
	"github.com/warrenmq/warren/broker/internal/stats/traffic"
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

	queue, consumer uint64 // the queue's number and consumer.id
	ticket          *ticket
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
	ConsumerTag string // empty if the delivery of a get has timed out
	Cause       Cause
	Timeout     time.Duration // the exceeded timeout, if Cause is AckTimeout

	consumer uint64 // consumer.id
}

// Cause is the reason why the broker cancelled a consumer.
type Cause uint8

// The causes of a Cancellation.
const (
	QueueGone   Cause = iota + 1 // the queue was deleted
	AckTimeout                   // a delivery was not settled in time and has been requeued
	ReadRevoked                  // the user may no longer read the queue

	readerGone // the consumer cannot continue under a new leader, as after a reset of its cursor
)

// Channel is the protocol-independent part of a client channel: its delivery tags, prefetch counts
// and consumers. Safe for concurrent use.
type Channel struct {
	ID      uint32
	session *Session

	serial    uint64 // unique within the leadership
	opened    time.Time
	meter     traffic.Meter
	publishes publishCounts

	linkCredit atomic.Bool // see link.Settings

	// mu guards the following fields, including window. A dispatcher's lock must not be taken while
	// it is held.
	mu          sync.Mutex
	closed      bool
	lastTag     uint64
	unacked     unacked.List                // bounded only by the client's prefetch counts
	uncommitted map[*Held]struct{}          // deliveries settled in an uncommitted transaction
	reserved    map[uint64]unacked.Delivery // like uncommitted, for the open transaction of a resumable session; by tag
	window      *dispatch.Window            // tracks how many more deliveries the prefetch counts allow
	consumers   smallmap.Map[string, *consumer]
	replies     replyConsumer
	prefetch    uint32        // prefetch count for new consumers
	minTimeout  time.Duration // shortest ack timeout of any consumer or get so far; 0 if none
	timedOut    failure.TimedOut
	interrupted atomic.Bool // like Session.interrupted; needs no lock
	mode        Mode
	ticket      *ticket  // nil until a delivery has one
	seen        *[]Range // nil unless ListSeen was called
}

func newChannel(id uint32, s *Session) *Channel {
	ch := &Channel{ID: id, session: s}
	ch.window = dispatch.NewWindow(&ch.mu)
	ch.serial, ch.opened = s.leadership.ledger.OpenChannel(&s.meters, &ch.meter, s.countsAsOpened()), time.Now()
	return ch
}

// Qos sets the prefetch count, which limits unacknowledged deliveries. It applies to the whole
// channel if perChannel is set, and otherwise to each consumer started afterwards. Zero means no
// limit.
func (ch *Channel) Qos(count uint32, perChannel bool) {
	ch.mu.Lock()
	defer ch.window.UnlockAndClaim()
	if !perChannel {
		ch.prefetch = count
		return
	}
	ch.window.SetLimit(count)
}

// SetPrefetch changes the prefetch count of a running consumer that has one, to another that is not
// 0.
func (ch *Channel) SetPrefetch(tag string, count uint32) error {
	ch.mu.Lock()
	defer ch.window.UnlockAndClaim()
	c := ch.consumers.Get(tag)
	switch {
	case c == nil:
		return errorf(fsm.NotFound, "NOT_FOUND - no consumer '%s' on channel %d", tag, ch.ID)
	case count == 0 || c.Prefetch == 0 || c.AutoAck:
		return errorf(fsm.PreconditionFailed, "PRECONDITION_FAILED - a consumer's prefetch count cannot change from or to 0")
	}
	c.SetPrefetch(count)
	return nil
}

// Get takes the first ready message of a queue and reports whether there was one. It calls answer
// with the delivery and the number of messages still ready, before the delivery can be settled or
// requeued.
func (ch *Channel) Get(ctx context.Context, queue string, autoAck bool,
	answer func(*Delivery, uint64)) (found bool, err error) {
	if err := ch.session.permitConsuming(queue); err != nil {
		return false, err
	}
	s := ch.session
	if err := s.submissions.WaitVisible(ctx); err != nil {
		return false, err
	}
	s.leadership.sweeper.AwaitDeadLetters(ctx, s.submissions)
	info, d, err := s.findQueue(ctx, queue)
	if err != nil {
		return false, err
	}
	if d.IsStream() {
		return false, notForStreams("basic.get", d)
	}
	if d.SingleActive() && d.Quorum() {
		return false, errorf(fsm.ResourceLocked,
			"RESOURCE_LOCKED - cannot obtain access to locked queue '%s' in vhost '%s'. basic.get operations are not supported by quorum queues with single active consumer",
			queue, s.Vhost.Name)
	}
	if s.machine.Expires(info.Number) {
		s.leadership.system.Post(fsm.UseQueue{Queue: info.Number})
	}
	if err := s.leadership.verify(ctx); err != nil {
		return false, err
	}
	source, awaitRecord := s.useSource(d, false, false)
	if source != nil {
		defer source.CountUsers(-1)
		if err := awaitRecord(ctx); err != nil {
			return false, err
		}
		plain := answer
		answer = func(d *Delivery, ready uint64) {
			d.ticket = ch.ticketFor(source, d.Message)
			plain(d, ready)
		}
	}
	if err := d.BeginGet(ctx); err != nil {
		return false, err
	}
	for repaired := false; ; repaired = true {
		r, err := ch.getAccepted(ctx, d, autoAck, answer)
		switch {
		case err == nil && r.ReadErr == nil && !r.Found:
			ch.meter.Add(traffic.GetEmpty, 1)
			d.Meter().Add(traffic.GetEmpty, 1)
			return false, nil
		case err != nil || r.ReadErr == nil:
			return r.Found, err
		case repaired:
			return false, browse.CorruptionError(info.Name, info.Vhost, r.ReadErr)
		}
		if err := s.leadership.reader.AwaitRepair(ctx, info.Name, info.Vhost, r.ReadErr); err != nil {
			return false, err
		}
		d.RetryRead()
	}
}

// getOnce takes one message from a dispatcher and passes it to answer. If the channel has closed
// meanwhile, it requeues the message and reports that none was found.
func (ch *Channel) getOnce(ctx context.Context, d *dispatch.Dispatcher, autoAck bool,
	answer func(*Delivery, uint64)) (dispatch.GetResult, error) {
	s, l := ch.session, ch.session.leadership
	closed, timeout := false, time.Duration(0)
	if !autoAck {
		timeout = l.ackTimeout(d.Queue().Number, 0)
	}
	r, err := d.Get(ctx, ch.window, s.receiver.Full, func(m *fsm.Message, q fsm.QueueInfo, delivered uint64) {
		ch.mu.Lock()
		defer ch.mu.Unlock()
		if closed = ch.closed; closed {
			return
		}
		ch.lastTag++
		l.tracing.Delivered(s.traced, "", tracedPlace(d), m)
		if autoAck && s.attachment == nil { // before the answer, so that it precedes what the client publishes in response
			d.Settle(s.submissions, fsm.Acknowledge, nil, m.Sequence)
		} else {
			ch.unacked.Add(unacked.Delivery{Tag: ch.lastTag, Dispatcher: d, Sequence: m.Sequence, Since: l.age()})
			ch.noteTimeout(timeout)
		}
		ready := q.Messages - min(q.Messages, l.queues.ReportedUnacked(q, delivered))
		s.stats.deliveries.Add(1)
		ch.meter.CountGet(autoAck, m.Redelivered)
		d.Meter().CountGet(autoAck, m.Redelivered)
		answer(&Delivery{Channel: ch.ID, Tag: ch.lastTag, Queue: d.Queue().Name, Quorum: d.Quorum(),
			Redelivered: m.Redelivered, Message: m, queue: d.Queue().Number}, ready)
	})
	if closed {
		d.Settle(s.submissions, ch.allowedKind(fsm.Unseen), nil, r.Sequence)
		r.Found = false
	}
	return r, err
}

// ListSeen says that the application has seen only the deliveries in the given ranges. Close
// requeues the others without counting a failed delivery.
func (ch *Channel) ListSeen(seen []Range) {
	ch.mu.Lock()
	defer ch.mu.Unlock()
	ch.seen = &seen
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
	for c := range consumers.Values() {
		ch.window.Remove(&c.Consumer)
		c.report(fsm.EventConsumerDeleted)
		ch.session.countObject(c.object, -1)
		c.source.CountUsers(-1)
	}
	ch.session.consumers.Add(-int64(consumers.Len()))
	// A concurrent Consume sees that the channel is closed and removes its own consumer.
	ch.consumers = smallmap.Map[string, *consumer]{}
	ch.endReplies()
	var requeued, unseen unacked.Set
	rest := &requeued
	if ch.seen != nil {
		for _, r := range *ch.seen {
			ch.unacked.Take(r.From, r.To, requeued.Add)
		}
		rest = &unseen
	}
	for e := range ch.unacked.All {
		rest.Add(e)
	}
	for h := range ch.uncommitted { // also requeue deliveries settled in an uncommitted transaction
		h.owner = nil
		for e := range h.deliveries.All {
			requeued.Add(e)
		}
	}
	for _, e := range ch.reserved {
		requeued.Add(e)
	}
	ch.unacked, ch.uncommitted, ch.reserved = unacked.List{}, nil, nil
	ch.mu.Unlock()
	// Requeue the deliveries before removing the consumers. The next single active consumer then
	// waits for the requeues, which preserves message order.
	for _, t := range requeued.Groups {
		ch.traceRequeue(&t, "the channel or connection closed")
		t.Settler.Settle(ch.session.submissions, ch.abandonedKind(), nil, t.Sequences()...)
	}
	for _, t := range unseen.Groups {
		ch.traceRequeue(&t, "the channel closed before the application saw the message")
		t.Settler.Settle(ch.session.submissions, ch.allowedKind(fsm.Unseen), nil, t.Sequences()...)
	}
	for c := range consumers.Values() {
		ch.session.leave(c)
	}
	ch.session.removeChannel(ch)
	ch.session.leadership.ledger.CloseChannel(&ch.session.meters, &ch.meter, ch.session.countsAsClosed())
}
