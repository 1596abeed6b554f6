package client

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"iter"
	"strconv"
	"sync"

	"github.com/warrenmq/warren/protocol/native"
)

// ConsumeOptions say how to consume.
type ConsumeOptions struct {
	Tag       string // made up when empty
	AutoAck   bool   // the client acknowledges a delivery as soon as it is taken from Deliveries (see there)
	Exclusive bool
	Arguments map[string]any
}

// autoAckBuffer is how many deliveries the broker sends ahead to an AutoAck consumer: enough to keep it busy while an
// acknowledgement is on its way through the log.
const autoAckBuffer = 4_096

// Delivery is a message that was delivered.
//
// If the publisher set no MessageID, it holds an id assigned by the broker, which is unique in the
// cluster and stable across redelivery, failover and restart. Copies of one publish in several
// queues share the id; a dead-lettered or moved message gets a new one.
type Delivery struct {
	Message
	ConsumerTag string
	DeliveryTag uint64 // on this channel and network connection
	Redelivered bool   // it may have been delivered before
	Exchange    string
	RoutingKey  string
	Queue       string

	ch    *Channel
	epoch uint64
	lost  <-chan struct{} // closed when the link that it came over has ended
	auto  bool            // acknowledged without its user

	handled    bool        // Handle settles it, unless the handler does
	settlement *settlement // of a handled delivery, once requested; guarded by conn.mu
}

func newDelivery(ch *Channel, epoch uint64, d *native.Delivery, body []byte) (*Delivery, error) {
	out := &Delivery{ConsumerTag: d.ConsumerTag, DeliveryTag: d.DeliveryTag, Redelivered: d.Redelivered, Exchange: d.Exchange,
		RoutingKey: d.RoutingKey, Queue: d.Queue, ch: ch, epoch: epoch}
	var err error
	if out.Message, err = message(d.Properties, body); err != nil {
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

func message(properties, body []byte) (Message, error) {
	var p native.Properties
	if err := native.DecodeProperties(properties, &p); err != nil {
		return Message{}, err
	}
	return Message{ContentType: p.ContentType, ContentEncoding: p.ContentEncoding, Headers: p.Headers, Priority: p.Priority,
		CorrelationID: p.CorrelationID, ReplyTo: p.ReplyTo, Expiration: p.Expiration, MessageID: p.MessageID,
		Timestamp: p.Timestamp, Type: p.Type, UserID: p.UserID, AppID: p.AppID, Body: body,
		Transient: p.DeliveryMode == native.Transient}, nil
}

// Consumer receives deliveries of a queue. It goes on over reconnections, until Cancel, the channel's or the
// connection's Close, or the broker ends it.
type Consumer struct {
	ch        *Channel
	request   native.Consume
	confirmed bool // guarded by conn.mu

	mu         sync.Mutex     // held while sending to and closing arrived
	arrived    chan *Delivery // has room for the prefetch; closed by end
	deliveries chan *Delivery // the user's: arrived itself or, with AutoAck, what handOver sends to and closes
	handing    sync.WaitGroup // handOver; end waits for it
	ended      chan struct{}  // closed by end, before arrived
	once       sync.Once
	err        error // set before ended is closed
}

// Consume starts a consumer. Deliveries wait in memory up to the channel's prefetch, with AutoAck up to 4,096.
func (ch *Channel) Consume(ctx context.Context, queue string, o ConsumeOptions) (*Consumer, error) {
	return ch.consume(ctx, queue, o, 0)
}

func (ch *Channel) consume(ctx context.Context, queue string, o ConsumeOptions, minPrefetch uint32) (*Consumer, error) {
	args, err := native.EncodeTable(nil, o.Arguments)
	if err != nil {
		return nil, err
	}
	if o.Tag == "" {
		o.Tag = "ctag-" + rand.Text()
	}
	s := &Consumer{ch: ch, ended: make(chan struct{}), request: native.Consume{Head: ch.head(0), ConsumerTag: o.Tag, Queue: queue,
		Exclusive: o.Exclusive, Arguments: args}}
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
		s.arrived, s.deliveries = make(chan *Delivery, autoAckBuffer), make(chan *Delivery)
		s.handing.Go(s.handOver)
	} else {
		s.arrived = make(chan *Delivery, max(ch.prefetch, minPrefetch))
		s.deliveries = s.arrived
	}
	ch.consumers[o.Tag] = s // before the answer: deliveries may be right behind it
	ch.conn.mu.Unlock()
	k := &call{after: func(*call) { s.confirmed = true }}
	err = ch.conn.doBytes(ctx, k, func(b []byte, rid uint64) []byte {
		if ch.closed {
			k.err = ErrClosed
			return nil
		}
		b = native.Append(b, &native.Qos{Head: ch.head(ch.conn.rid()), PrefetchCount: uint32(cap(s.arrived))}) // its buffer has room for no more
		f := s.request
		f.RID = rid
		qos := len(b)
		b = native.Append(b, &f)
		if k.err = fits(b[qos:]); k.err != nil {
			return nil
		}
		return b
	})
	if err != nil {
		s.giveUp()
		s.end(err)
		for d := range s.deliveries { // nobody will see them
			_, _ = d.enqueue(requeue)
		}
		return nil, err
	}
	return s, nil
}

func (s *Consumer) autoAck() bool { return s.deliveries != s.arrived }

// Tag is the consumer's tag.
func (s *Consumer) Tag() string { return s.request.ConsumerTag }

// Deliveries is closed when the consumer has ended; Err then says why.
//
// With AutoAck a delivery is acknowledged when it is taken from here: what its taker does not finish is lost. When the
// connection is lost right then, the message may come again, as Redelivered. What nobody takes stays in its queue, and a
// consumer timeout (--consumer-timeout) counts for it.
func (s *Consumer) Deliveries() <-chan *Delivery { return s.deliveries }

// Err is why the consumer has ended; nil while it has not and after Cancel.
func (s *Consumer) Err() error {
	select {
	case <-s.ended:
		return s.err
	default:
		return nil
	}
}

// All yields the deliveries until ctx ends or the consumer does; the last pair then has the error, if there is one.
// Leaving the loop does not cancel the consumer.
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

// Cancel ends the consumer. What it has delivered can still be acknowledged.
func (s *Consumer) Cancel(ctx context.Context) error {
	// It leaves with the answer, not later: a link that is restored in between would have it consume again.
	err := s.ch.do(ctx, &call{after: func(*call) { s.leave() }}, func(rid uint64) native.Frame {
		return &native.Cancel{Head: s.ch.head(rid), ConsumerTag: s.Tag()}
	})
	if err != nil {
		s.giveUp()
	}
	s.end(nil)
	return err
}

// release cancels the consumer and requeues its buffered deliveries. The returned channel is closed
// when the broker has confirmed both or the link has ended.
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
			if r, err := d.enqueue(requeue); err == nil { // otherwise the broker requeues it anyway
				requeues = append(requeues, r)
			}
		}
		for _, r := range requeues {
			<-r.settled
		}
	})
	return done
}

// unsubscribe is Cancel without waiting for a reconnection: a consumer ends with its link anyway.
func (s *Consumer) unsubscribe() {
	c := s.ch.conn
	k := &call{once: true, after: func(*call) { s.leave() }}
	_ = c.doBytes(context.Background(), k, func(b []byte, rid uint64) []byte {
		if c.ready == nil || s.ch.consumers[s.Tag()] != s {
			return nil
		}
		k.over = c.epoch
		return native.Append(b, &native.Cancel{Head: s.ch.head(rid), ConsumerTag: s.Tag()})
	})
	s.giveUp()
	s.end(nil)
}

func (s *Consumer) remove() {
	s.ch.conn.mu.Lock()
	defer s.ch.conn.mu.Unlock()
	s.leave()
}

// giveUp is remove for a consumer that the broker may still have. It does not outlast the link, restored or not.
func (s *Consumer) giveUp() {
	c := s.ch.conn
	c.mu.Lock()
	defer c.mu.Unlock()
	if s.ch.consumers[s.Tag()] != s {
		return
	}
	s.leave()
	if l := c.link; l != nil {
		rid := c.rid()
		l.abandoned = append(l.abandoned, &abandonedConsumer{ch: s.ch, tag: s.Tag(), cancelRID: rid})
		l.out = native.Append(l.out, &native.Cancel{Head: s.ch.head(rid), ConsumerTag: s.Tag()})
		l.signal()
	}
}

// leave takes the consumer from its channel. With the last one that this connection had of an auto-delete queue the
// queue is forgotten: it must not come back over the next link. The caller holds mu.
func (s *Consumer) leave() {
	if s.ch.consumers[s.Tag()] != s {
		return
	}
	delete(s.ch.consumers, s.Tag())
	c, name := s.ch.conn, s.request.Queue
	if !s.confirmed || !c.topology.queues[name].AutoDelete {
		return
	}
	for _, ch := range c.channels {
		for _, other := range ch.consumers {
			if other.request.Queue == name {
				return
			}
		}
	}
	c.topology.forgetQueue(name)
}

func (s *Consumer) end(err error) {
	s.once.Do(func() {
		s.err = err
		close(s.ended) // frees handOver
		s.mu.Lock()
		if errors.Is(err, ErrClosed) && !s.autoAck() { // nobody could acknowledge it; handOver gives back what it has
			s.dropStale()
		}
		close(s.arrived)
		s.mu.Unlock()
		s.handing.Wait()
	})
}

// handOver passes the deliveries of an AutoAck consumer on and acknowledges those that are taken, so that the link's reader
// never waits for the user.
func (s *Consumer) handOver() {
	defer close(s.deliveries)
	for d := range s.arrived {
		select {
		case <-d.lost: // it comes again
			continue
		default:
		}
		own := Delivery{DeliveryTag: d.DeliveryTag, ch: d.ch, epoch: d.epoch} // d is the user's once it is taken
		d.auto = true
		select {
		case s.deliveries <- d:
			own.acknowledgeTaken()
		case <-d.lost:
		case <-s.ended:
			_, _ = own.enqueue(requeue)
			for d := range s.arrived {
				_, _ = d.enqueue(requeue)
			}
		}
	}
}

// push takes a delivery in without waiting; called by the link's reader.
func (s *Consumer) push(d *Delivery) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	select {
	case <-s.ended: // meanwhile: the message is for others
		_, _ = d.enqueue(requeue)
		return nil
	default:
	}
	select {
	case s.arrived <- d:
		return nil
	default:
		return fmt.Errorf("%w: more deliveries to %s than its prefetch", ErrProtocol, s.Tag())
	}
}

// dropStale empties the buffer after the end of the link or the channel: those deliveries come again, perhaps to others.
func (s *Consumer) dropStale() {
	for {
		select {
		case _, ok := <-s.arrived:
			if !ok {
				return
			}
		default:
			return
		}
	}
}

// addressee returns whom the broker speaks to, nil for what is gone. It confirms a consumer before anything else: until then
// it means an earlier one of the same tag. The caller holds mu.
func (c *Connection) addressee(channel uint32, tag string) (*Channel, *Consumer) {
	ch := c.channels[channel]
	if ch == nil {
		return nil, nil
	}
	if s := ch.consumers[tag]; s != nil && s.confirmed {
		return ch, s
	}
	return ch, nil
}

// deliver hands a push to its consumer; called by the link's reader.
func (c *Connection) deliver(l *link, f *native.Deliver) error {
	body := l.body(&f.Delivery)
	c.mu.Lock()
	ch, s := c.addressee(f.Channel, f.ConsumerTag)
	if ch != nil && s == nil {
		l.requeueUnwanted(ch, f.ConsumerTag, f.DeliveryTag)
	}
	c.mu.Unlock()
	if s == nil {
		return nil
	}
	d, err := newDelivery(ch, l.epoch, &f.Delivery, body)
	if err != nil { // it would come again over every new link
		s.giveUp()
		s.end(fmt.Errorf("%w: message %d of queue %s: %w", ErrProtocol, f.DeliveryTag, f.Queue, err))
		_, _ = (&Delivery{DeliveryTag: f.DeliveryTag, ch: ch, epoch: l.epoch}).enqueue(requeue)
		return nil
	}
	d.lost = l.dead
	return s.push(d)
}

// Get takes one message of a queue; nil when there is none. With autoAck it is acknowledged as Get returns it. When the
// connection is lost right then, the message may come again, as Redelivered.
func (ch *Channel) Get(ctx context.Context, queue string, autoAck bool) (*Delivery, error) {
	var ok native.GetOK
	k := &call{answer: &ok}
	err := ch.do(ctx, k, func(rid uint64) native.Frame {
		return &native.Get{Head: ch.head(rid), Queue: queue} // the broker's AutoAck would lose a message whose answer does not arrive
	})
	if err != nil || !ok.Found {
		return nil, err
	}
	d, err := newDelivery(ch, k.epoch, &ok.Delivery, k.body)
	if err != nil {
		return nil, err
	}
	if autoAck {
		_ = d.AckAsync() // what fails here comes again
		d.auto = true
	}
	return d, nil
}
