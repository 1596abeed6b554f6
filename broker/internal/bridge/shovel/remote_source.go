package shovel

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/internal/bridge/shovel/amqpclient"
	"github.com/warrenmq/warren/broker/internal/format/spec"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// remoteSource consumes from a queue of another broker. It keeps reading while the inbox is full,
// into files, because RabbitMQ closes a connection whose socket blocks and counts that as a delivery
// of every prefetched message. It stops reading only if the disk is full too.
type remoteSource struct {
	remoteLink
	from      *spec.Source
	inbox     *inbox
	config    *Config
	next      *message    // the one that is being read; nil between messages
	tag       string      // of the current consumer
	consumers uint64      // number of calls of nextTag
	acked     uint64      // number of deliveries acknowledged
	highest   uint64      // highest tag acknowledged
	expecting atomic.Bool // messages have been requested
	gotten    chan int    // for each reply to basic.get, the messages left, or -1 if there was none
	watching  sync.WaitGroup
	probe     atomic.Pointer[probe] // the latest one; nil before the first
	probed    *probe                // the one that next belongs to, or nil

	ignoresCredit bool // the queue is a quorum queue of RabbitMQ 3.8, which would deliver to a placeholder
}

// reserveFunc is the type of Broker.ReserveIncoming.
type reserveFunc func(ctx context.Context, body int) (release func())

func openRemoteSource(ctx context.Context, d amqpclient.Dialer, u spec.URI, from *spec.Source, in *inbox,
	c *Config, reserve reserveFunc) (source, error) {
	s := &remoteSource{from: from, inbox: in, config: c, gotten: make(chan int, maxGets)}
	if reserve != nil {
		in.incoming = func(body int) func() { return reserve(s.life(), body) }
	}
	var err error
	if s.conn, err = d.Open(ctx, u, s); err != nil {
		return nil, err
	}
	s.watching.Go(func() {
		<-s.life().Done()
		in.fail(context.Cause(s.life()))
	})
	return s, nil
}

func (s *remoteSource) close(ctx context.Context) error {
	defer s.watching.Wait()
	err := s.conn.Close(ctx)
	if s.next != nil {
		s.next.removeFile()
	}
	return err
}

// Admit implements amqpclient.Handler.
func (s *remoteSource) Admit(m amqp091.Method, properties, body int) bool {
	s.probed = s.probe.Load().claim(m)
	if s.probed != nil {
		s.next = new(message)
		return true
	}
	if m.ID() == amqp091.BasicReturnID || !s.expecting.Load() {
		return false
	}
	if err := s.config.checkSize(body); err != nil {
		s.inbox.end(unacceptable(err))
	}
	next := &message{size: sizeOf(properties, body), bodySize: body}
	for {
		reserved, retry := s.inbox.reserve(next.size)
		switch {
		case reserved && s.inbox.incoming != nil:
			next.unreserve = s.inbox.incoming(body)
		case reserved:
		case retry == nil:
			return false
		default:
			if next.file = s.config.Spool.Create(s.inbox.vhost, properties+body); next.file == nil {
				<-retry
				continue
			}
		}
		s.next = next
		return true
	}
}

// Divert implements amqpclient.Diverter.
func (s *remoteSource) Divert() func(part []byte) {
	m := s.next
	if m.file == nil && s.probed == nil {
		return nil
	}
	return func(part []byte) {
		m.checksum = checksum(m.checksum, part)
		if m.file != nil {
			m.file.Append(part)
		}
	}
}

// Message implements amqpclient.Handler.
func (s *remoteSource) Message(method amqp091.Method, properties amqp091.PropertyBytes, body []byte) {
	m := s.next
	s.next = nil
	switch d := method.(type) {
	case *amqp091.BasicDeliver:
		m.tag, m.redelivered, m.exchange, m.routingKey = d.DeliveryTag, d.Redelivered, d.Exchange, d.RoutingKey
	case *amqp091.BasicGetOk:
		m.tag, m.redelivered, m.exchange, m.routingKey = d.DeliveryTag, d.Redelivered, d.Exchange, d.RoutingKey
		defer s.answerGet(int(min(d.MessageCount, maxGets)))
	}
	m.checksum, m.arrived = checksum(m.checksum, body), time.Now()
	if s.probed != nil {
		m.properties = properties
		s.probed.deliver(m)
		return
	}
	if m.deliveries = deliveryCount(properties, m.redelivered); m.file == nil {
		m.properties, m.body = properties, body
	} else {
		m.file.Append(properties)
		if err := m.file.Close(); err != nil {
			s.inbox.end(fmt.Errorf("write a delivery to disk: %w", err))
		}
	}
	s.inbox.put(m, m.size)
}

// Method implements amqpclient.Handler.
func (s *remoteSource) Method(m amqp091.Method) {
	switch m.ID() {
	case amqp091.BasicCancelID:
		s.inbox.end(errCancelled)
	case amqp091.BasicCancelOkID:
		s.inbox.pause()
	case amqp091.BasicGetEmptyID:
		s.answerGet(-1)
	}
}

func (s *remoteSource) answerGet(left int) {
	select {
	case s.gotten <- left:
	default: // the server has sent more replies than there were requests
	}
}

func (s *remoteSource) bind(ctx context.Context, queue, exchange, key string) error {
	_, err := amqpclient.Call[*amqp091.QueueBindOk](ctx, s.conn,
		&amqp091.QueueBind{Queue: queue, Exchange: exchange, RoutingKey: key})
	return err
}

func (s *remoteSource) inspect(string) (kind sourceKind, end, number uint64) {
	if s.isRabbitMQ3(0, 8) { // these have no streams, and accept their arguments for any queue
		return notStream, 0, 0
	}
	return unknownKind, 0, 0
}

func (s *remoteSource) consume(ctx context.Context, queue string, prefetch int, arguments amqp091.Table) error {
	return s.subscribe(ctx, queue, s.nextTag(), prefetch, arguments)
}

// nextTag returns a consumer tag that the connection has not used, or "" if the broker chooses it.
// RabbitMQ tracks a quorum queue's deliveries by tag, and 3.8 strands or loses those of a reused one.
func (s *remoteSource) nextTag() string {
	tag := s.from.ConsumerTag
	s.consumers++
	if tag == "" || s.consumers == 1 {
		return tag
	}
	suffix := fmt.Sprintf(".%d", s.consumers)
	return strings.ToValidUTF8(tag[:min(len(tag), math.MaxUint8-len(suffix))], "") + suffix
}

func (s *remoteSource) qos(ctx context.Context, prefetch int) error {
	_, err := amqpclient.Call[*amqp091.BasicQosOk](ctx, s.conn, &amqp091.BasicQos{PrefetchCount: uint16(prefetch)})
	return err
}

func (s *remoteSource) subscribe(ctx context.Context, queue, tag string, prefetch int, arguments amqp091.Table) error {
	if err := s.qos(ctx, prefetch); err != nil {
		return err
	}
	s.expecting.Store(true)
	ok, err := amqpclient.Call[*amqp091.BasicConsumeOk](ctx, s.conn,
		&amqp091.BasicConsume{Queue: queue, ConsumerTag: tag, Arguments: arguments})
	if err == nil {
		s.tag = ok.ConsumerTag
	}
	return err
}

// replace starts a consumer with another prefetch count, and only then cancels the current one, so
// that an auto-delete queue survives. It does not pause the inbox.
func (s *remoteSource) replace(ctx context.Context, queue string, prefetch int, arguments amqp091.Table) error {
	previous, delivered := s.tag, s.inbox.delivered()
	if err := s.consume(ctx, queue, prefetch, arguments); err != nil {
		return err
	}
	cancel := func() error { return s.drop(ctx, previous, prefetch) }
	if !s.needsPlaceholder() {
		return cancel()
	}
	if _, err := s.count(ctx, queue); err != nil { // its reply follows the first deliveries
		return err
	}
	if s.inbox.delivered() > delivered { // both consumers are active
		return cancel()
	}
	return s.withPlaceholder(ctx, queue, cancel)
}

// drop cancels a consumer without pausing the inbox.
func (s *remoteSource) drop(ctx context.Context, tag string, prefetch int) error {
	if err := s.conn.Send(ctx, &amqp091.BasicCancel{ConsumerTag: tag, NoWait: true}); err != nil {
		return err
	}
	return s.qos(ctx, prefetch) // its reply follows the cancellation, which acknowledgements could overtake
}

func (s *remoteSource) cancel(ctx context.Context) error {
	return s.conn.Send(ctx, &amqp091.BasicCancel{ConsumerTag: s.tag})
}

// get sends all requests before it reads the replies. If ctx ends, the connection stays usable for
// acknowledgements.
func (s *remoteSource) get(ctx context.Context, queue string, n int) (taken, left int, err error) {
	s.expecting.Store(true)
	requests := slices.Repeat([]amqp091.Method{&amqp091.BasicGet{Queue: queue}}, n)
	if err := s.conn.Send(context.WithoutCancel(ctx), requests...); err != nil {
		return 0, 0, err
	}
	for range n {
		select {
		case left = <-s.gotten:
			if left >= 0 {
				taken++
			}
		case <-s.life().Done():
			return 0, 0, context.Cause(s.life())
		case <-ctx.Done():
			return 0, 0, ctx.Err()
		}
	}
	return taken, max(left, 0), nil
}

func (s *remoteSource) ack(ctx context.Context, tags []uint64, _ map[uint64]bool) error {
	s.acked += uint64(len(tags))
	s.highest = max(s.highest, slices.Max(tags))
	// Tags count from 1, so no earlier delivery is outstanding if the highest equals their number.
	if s.highest == s.acked {
		return s.conn.Send(ctx, &amqp091.BasicAck{DeliveryTag: slices.Max(tags), Multiple: true})
	}
	acks := make([]amqp091.Method, len(tags))
	for i, tag := range tags {
		acks[i] = &amqp091.BasicAck{DeliveryTag: tag}
	}
	return s.conn.Send(ctx, acks...)
}
