package client

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"iter"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/warrenmq/warren/protocol/native"
)

// ConsumeOptions configure [Channel.Consume]. The zero value starts a non-exclusive consumer whose
// deliveries must be acknowledged.
type ConsumeOptions struct {
	// Tag identifies the consumer within its channel. If it is empty, a tag is generated.
	Tag string
	// AutoAck makes the client acknowledge each delivery when the application receives it. See
	// [Consumer.Deliveries].
	AutoAck bool
	// Exclusive requires that the queue has no other consumer.
	Exclusive bool
	// Arguments are consumer arguments, such as x-priority or x-consumer-timeout.
	Arguments map[string]any
	// Stream selects what the consumer of a stream reads.
	Stream StreamOptions
}

// autoAckBuffer is the prefetch of an AutoAck consumer. It is large enough to keep the consumer
// busy while its acknowledgements are being committed.
const autoAckBuffer = 4_096

// A Delivery is a message received from a queue. Unless it was acknowledged automatically, the
// application must settle it once, with [Delivery.Ack], [Delivery.Nack] or [Delivery.Reject] or in
// a [Tx]. These methods may be called from any goroutine. The broker requeues an unsettled delivery
// when its channel closes or the connection loses it; see [Loss].
//
// If the publisher set no MessageID, it holds an ID assigned by the broker, which is unique in the
// cluster and stable across redelivery, failover and restart. Copies of one publish in several
// queues share the ID; a dead-lettered or moved message gets a new one.
type Delivery struct {
	Message
	ConsumerTag string // empty if the message was fetched with Get
	DeliveryTag uint64 // unique per channel, until a reconnection loses the session
	Redelivered bool   // the message may have been delivered before
	// Attempt is 1 plus the number of the message's failed deliveries, which x-delivery-limit
	// limits. It is always 1 in a stream, and 0 if the node is too old to tell.
	Attempt    int
	Exchange   string // exchange that the message was published to
	RoutingKey string // routing key that it was published with
	Queue      string // queue that it was delivered from

	ch    *Channel
	epoch uint64
	lost  <-chan struct{} // closed when the network connection that carried the delivery has ended
	auto  bool            // the delivery is acknowledged automatically, so Ack and Nack do nothing

	offset     uint64
	fromStream bool
	once       bool // from a stream without a cursor, so the broker does not deliver it again

	handled    bool        // Channel.Handle acks or requeues the delivery, unless its handler does
	decided    bool        // an ack or nack was requested, even if it could not be sent; guarded by conn.mu
	settlement *settlement // the ack or nack requested so far; set only if handled is true; guarded by conn.mu
}

func newDelivery(ch *Channel, epoch uint64, d *native.Delivery, body []byte) (*Delivery, error) {
	out := &Delivery{ConsumerTag: d.ConsumerTag, DeliveryTag: d.DeliveryTag, Redelivered: d.Redelivered, Exchange: d.Exchange,
		RoutingKey: d.RoutingKey, Queue: d.Queue, Attempt: int(d.Attempt), ch: ch, epoch: epoch}
	var err error
	if out.Message, err = decodeMessage(d.Properties, body); err != nil {
		return nil, err
	}
	if out.MessageID == "" && d.ID != [2]uint64{} {
		out.MessageID = formatID(d.ID)
	}
	return out, nil
}

// formatID formats a broker-assigned id as `warren peek` and the management API do.
func formatID(id [2]uint64) string {
	b := strconv.AppendUint(make([]byte, 0, 48), id[0], 10)
	return string(strconv.AppendUint(append(b, '-'), id[1], 10))
}

func decodeMessage(properties, body []byte) (Message, error) {
	var p native.Properties
	if err := native.DecodeProperties(properties, &p); err != nil {
		return Message{}, err
	}
	return Message{ContentType: p.ContentType, ContentEncoding: p.ContentEncoding, Headers: p.Headers, Priority: p.Priority,
		CorrelationID: p.CorrelationID, ReplyTo: p.ReplyTo, Expiration: p.Expiration, MessageID: p.MessageID,
		Timestamp: p.Timestamp, Type: p.Type, UserID: p.UserID, AppID: p.AppID, Body: body,
		Transient: p.DeliveryMode != native.Persistent}, nil
}

// A Consumer is a subscription to a queue, created by [Channel.Consume]. It continues across
// reconnections until it is cancelled, its channel or connection is closed, or the broker ends it.
//
// A Consumer is safe for concurrent use. Each delivery goes to only one receiving goroutine.
type Consumer struct {
	ch      *Channel
	request native.Consume
	autoAck bool
	tuned   bool // Handle sets the prefetch
	stream  streamState
	pushed  atomic.Uint64 // tag of the last delivery that entered buffer

	// These fields are guarded by conn.mu.
	confirmed bool
	sole      bool   // see native.SoleConsumeOK; constant once confirmed
	started   uint64 // orders the connection's consumers by age
	prefetch  uint32 // at most the capacity of buffer
	resumedOn uint64 // epoch of the last network connection on which the consumer was resumed

	mu         sync.Mutex     // held while sending to or closing buffer
	buffer     chan *Delivery // received deliveries, up to the prefetch; closed when the consumer ends
	deliveries chan *Delivery // read by the application; the same channel as buffer unless forwards is true
	forwarder  sync.WaitGroup // counts the goroutine that runs forward
	ended      chan struct{}  // closed when the consumer ends, before buffer is closed
	once       sync.Once
	err        error // why the consumer ended; set before the ended channel is closed
}

// Consume starts a consumer on a queue and waits for the broker to confirm it. The client buffers
// deliveries up to the prefetch set by [Channel.Qos], or up to 4,096 with AutoAck, so a slow
// consumer does not stall the connection. ctx only limits this call, not the consumer's lifetime.
//
// Consume returns [ErrNotFound] if the queue does not exist, [ErrNotAllowed] if the tag is in use
// on this channel, and [ErrAccessRefused] if the consumer conflicts with an exclusive one. For
// streams, see [StreamOptions].
//
// [Channel.Handle] is simpler to use when each delivery is processed by a function.
func (ch *Channel) Consume(ctx context.Context, queue string, o ConsumeOptions) (*Consumer, error) {
	return ch.consume(ctx, queue, o, 0)
}

func compareStarts(a, b *Consumer) int { return cmp.Compare(a.started, b.started) }

// consume starts a consumer. concurrency is that of Handle, and 0 for Consume.
func (ch *Channel) consume(ctx context.Context, queue string, o ConsumeOptions, concurrency uint32) (*Consumer, error) {
	if o.Tag == "" {
		o.Tag = "ctag-" + rand.Text()
	}
	s := &Consumer{ch: ch, autoAck: o.AutoAck, ended: make(chan struct{})}
	args, err := s.stream.prepare(&o)
	if err != nil {
		return nil, err
	}
	s.request = native.Consume{Head: ch.head(0), ConsumerTag: o.Tag, Queue: queue, Exclusive: o.Exclusive, Arguments: args}
	ch.conn.mu.Lock()
	if ch.closed || ch.consumers[o.Tag] != nil {
		closed := ch.closed
		ch.conn.mu.Unlock()
		if closed {
			return nil, ErrClosed
		}
		return nil, fmt.Errorf("%w: consumer tag %q is in use", ErrNotAllowed, o.Tag)
	}
	if o.AutoAck {
		s.buffer = make(chan *Delivery, autoAckBuffer)
		s.startForwarding()
	} else {
		s.buffer = make(chan *Delivery, max(ch.prefetch, concurrency))
		s.deliveries = s.buffer
	}
	s.started, s.prefetch = ch.conn.nextRID(), uint32(cap(s.buffer))
	if s.tuned = concurrency > 0 && !ch.hasQos; s.tuned && ch.conn.session.resumes {
		s.prefetch = concurrency
	}
	ch.consumers[o.Tag] = s // register first: deliveries may follow the response immediately
	ch.receives = true
	ch.conn.topology.countConsumers(queue, 1)
	ch.conn.mu.Unlock()
	var ok native.SoleConsumeOK
	k := &call{response: &ok, onSuccess: func(*call) { s.confirm(&ok) }}
	err = ch.conn.doBytes(ctx, k, func(b []byte, rid uint64) []byte {
		if ch.closed {
			k.err = ErrClosed
			return nil
		}
		b = native.Append(b, &native.Qos{Head: ch.head(ch.conn.nextRID()), PrefetchCount: s.prefetch})
		f := s.request
		f.RID = rid
		qos := len(b)
		b = native.Append(b, &f)
		if k.err = checkFrameSize(b[qos:]); k.err != nil {
			return nil
		}
		return b
	})
	if err == nil && s.stream.required && ok.Stream == 0 { // an older server ignores the arguments
		err = fmt.Errorf("%w: queue %q is not a stream; the server is too old for streams", ErrPreconditionFailed, queue)
	}
	if err != nil {
		s.abandon()
		s.end(err)
		for d := range s.deliveries { // the application will never receive these
			d.release()
		}
		return nil, err
	}
	return s, nil
}

// Tag returns the consumer tag, which is either [ConsumeOptions.Tag] or a generated one.
func (s *Consumer) Tag() string { return s.request.ConsumerTag }

// Deliveries returns the Go channel on which messages arrive. It is closed when the consumer ends,
// and [Consumer.Err] then reports the cause. Buffered deliveries outlast a leader change. They are
// discarded if a reconnection loses them, because the broker delivers them again.
//
// With AutoAck, a delivery is acknowledged when it is received from this channel, so the message is
// lost if the application then fails to process it. If the connection loses its session at that
// moment, the message may arrive again with Redelivered set. Buffered deliveries remain
// unacknowledged, and the broker's consumer timeout (--consumer-timeout) applies to them.
func (s *Consumer) Deliveries() <-chan *Delivery { return s.deliveries }

// Err reports why the consumer ended: [ErrClosed] if its channel or connection was closed,
// [ErrCancelled] if the broker cancelled it, [ErrProtocol] if a message could not be decoded, or an
// [*Error] if it could not be restored after a reconnection. Err returns nil while the consumer is
// active and after [Consumer.Cancel].
func (s *Consumer) Err() error {
	select {
	case <-s.ended:
		return s.err
	default:
		return nil
	}
}

// All returns an iterator over the deliveries, which blocks while none is available. The iteration
// stops when ctx or the consumer ends. If there is an error, from ctx or [Consumer.Err], the last
// pair holds it and a nil delivery. Breaking out of the loop does not cancel the consumer.
func (s *Consumer) All(ctx context.Context) iter.Seq2[*Delivery, error] {
	return func(yield func(*Delivery, error) bool) {
		for {
			select {
			case d, ok := <-s.deliveries:
				if !ok {
					if err := s.Err(); err != nil {
						yield(nil, err)
					}
					return
				}
				if !yield(d, nil) {
					return
				}
			case <-ctx.Done():
				yield(nil, ctx.Err())
				return
			}
		}
	}
}

// Cancel stops the consumer, waits for the broker to confirm, and closes the [Consumer.Deliveries]
// channel. If ctx ends first, Cancel returns the context's error, but the consumer is stopped
// anyway.
//
// Deliveries that have already arrived, including those still buffered in the closed channel, stay
// unacknowledged until they are settled or the [Channel] is closed. With AutoAck, or on a stream
// without a cursor, buffered deliveries are requeued instead. A requeued message that the
// application has not received uses no attempt.
func (s *Consumer) Cancel(ctx context.Context) error {
	// Remove the consumer from its channel as soon as the response is read. If the removal waited
	// for this goroutine to resume, a reconnection in between would restore the consumer.
	err := s.ch.do(ctx, &call{onSuccess: func(*call) { s.detach() }}, func(rid uint64) native.Frame {
		return &native.Cancel{Head: s.ch.head(rid), ConsumerTag: s.Tag()}
	})
	if err != nil {
		s.abandon()
	}
	s.end(nil)
	return err
}

// release cancels the consumer and requeues its buffered deliveries. The returned channel is closed
// when the broker has confirmed both, or they have failed.
func (s *Consumer) release() <-chan struct{} {
	c, done := s.ch.conn, make(chan struct{})
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		close(done)
		return done
	}
	c.wg.Go(func() {
		defer close(done)
		s.unsubscribe()
		var requeues []*settlement
		for d := range s.deliveries {
			if r := d.release(); r != nil {
				requeues = append(requeues, r)
			}
		}
		for _, r := range requeues {
			<-r.settled
		}
	})
	return done
}

// unsubscribe is like Cancel but does not wait for a reconnection, since the next leader drops a
// consumer that the client does not report. A sole consumer must have no delivery in use, because the
// broker requeues them all before the next consumer starts.
func (s *Consumer) unsubscribe() {
	c := s.ch.conn
	k := &call{noRetry: true, onSuccess: func(*call) { s.detach() }}
	_ = c.doBytes(context.Background(), k, func(b []byte, rid uint64) []byte {
		if c.ready == nil || s.ch.consumers[s.Tag()] != s {
			return nil
		}
		k.onlyEpoch = c.epoch
		cancel := native.Cancel{Head: s.ch.head(rid), ConsumerTag: s.Tag()}
		return native.Append(b, &native.ReleasingCancel{Cancel: cancel, Release: s.sole})
	})
	s.abandon()
	s.end(nil)
}

func (s *Consumer) remove() {
	s.ch.conn.mu.Lock()
	defer s.ch.conn.mu.Unlock()
	s.detach()
}

// abandon removes a consumer from its channel although it may still exist on the broker. If the
// client is connected, it also sends a cancel request, without waiting for the response.
func (s *Consumer) abandon() {
	s.ch.conn.mu.Lock()
	defer s.ch.conn.mu.Unlock()
	s.abandonLocked()
}

func (s *Consumer) abandonLocked() {
	c := s.ch.conn
	if s.ch.consumers[s.Tag()] != s {
		return
	}
	s.detach()
	if l := c.link; l != nil {
		rid := c.nextRID()
		l.abandoned.add(consumerName{s.ch, s.Tag()}, rid)
		l.out = native.Append(l.out, &native.Cancel{Head: s.ch.head(rid), ConsumerTag: s.Tag()})
		l.signal()
	}
}

// detach removes the consumer from its channel. If it was this connection's last consumer of an
// auto-delete queue, the queue is dropped from the recorded topology so that a reconnection does
// not redeclare it. The caller holds the connection's mu.
func (s *Consumer) detach() {
	if s.ch.consumers[s.Tag()] != s {
		return
	}
	delete(s.ch.consumers, s.Tag())
	t, name := &s.ch.conn.topology, s.request.Queue
	if left := t.countConsumers(name, -1); left == 0 && s.confirmed && t.queues[name].AutoDelete {
		t.forgetQueue(name)
	}
}

func (s *Consumer) end(err error) {
	s.once.Do(func() {
		s.err = err
		close(s.ended) // unblocks forward
		s.mu.Lock()
		// Discard the buffered deliveries of a closed channel, since they cannot be acknowledged.
		// The forward goroutine, if there is one, requeues them instead.
		if errors.Is(err, ErrClosed) && !s.forwards() {
			s.dropAll()
		}
		close(s.buffer)
		s.mu.Unlock()
		s.forwarder.Wait()
	})
}

// lookupConsumer returns the channel and the consumer that a frame is addressed to, or nil for
// either if it no longer exists. The broker confirms a consumer before sending to it, so a frame
// for an unconfirmed consumer belongs to an earlier one with the same tag. The caller holds mu.
func (c *Connection) lookupConsumer(channel uint32, tag string) (*Channel, *Consumer) {
	ch := c.channels[channel]
	if ch == nil {
		return nil, nil
	}
	if s := ch.consumers[tag]; s != nil && s.confirmed {
		return ch, s
	}
	return ch, nil
}

// deliver passes a deliver frame to its consumer. The goroutine that reads from the network calls
// it.
func (c *Connection) deliver(l *link, f *native.Deliver) error {
	body := l.body(&f.Delivery)
	c.mu.Lock()
	ch, s := c.lookupConsumer(f.Channel, f.ConsumerTag)
	if ch != nil {
		if ch.lastTag = f.DeliveryTag; s == nil {
			l.requeueUnwanted(ch, f.ConsumerTag, f.DeliveryTag)
		} else if !s.stream.tracked() {
			ch.held.add(&f.Delivery, s)
		}
	}
	c.mu.Unlock()
	if s == nil {
		return nil
	}
	d, err := newDelivery(ch, l.epoch, &f.Delivery, body)
	if err == nil {
		err = s.stream.label(d)
	}
	if err != nil { // end only the consumer: reconnecting would bring the same undecodable message
		s.abandon()
		s.end(fmt.Errorf("%w: message %d of queue %s: %w", ErrProtocol, f.DeliveryTag, f.Queue, err))
		_, _ = (&Delivery{DeliveryTag: f.DeliveryTag, ch: ch, epoch: l.epoch}).enqueue(settleRequeue)
		return nil
	}
	if d.lost = l.dead; d.fromStream && !d.once {
		s.noteReceived(d)
	}
	return s.push(d)
}

// Get fetches one message from a queue. It waits for the broker's response but not for a message:
// if none is ready, it returns a nil delivery and a nil error. It returns [ErrNotFound] if the
// queue does not exist, and [ErrNotImplemented] if it is a stream.
//
// If autoAck is true, the message is acknowledged as Get returns it. If the connection loses
// its session at that moment, the message may be delivered again with Redelivered set.
func (ch *Channel) Get(ctx context.Context, queue string, autoAck bool) (*Delivery, error) {
	var ok native.GetOK
	k := &call{response: &ok}
	err := ch.do(ctx, k, func(rid uint64) native.Frame {
		ch.receives = true
		// Do not use the broker's AutoAck, which would lose the message if the response were lost.
		return &native.Get{Head: ch.head(rid), Queue: queue}
	})
	if err != nil || !ok.Found {
		return nil, err
	}
	d, err := newDelivery(ch, k.epoch, &ok.Delivery, k.body)
	if err != nil {
		return nil, err
	}
	if autoAck {
		_ = d.AckAsync() // on failure the message is redelivered
		d.auto = true
	}
	return d, nil
}
