package shovel

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/warrenmq/warren/broker/internal/shovel/amqpclient"
	"github.com/warrenmq/warren/broker/internal/shovel/spec"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// remoteSource consumes from a queue of another broker. While the inbox is full, it does not read
// from the connection.
type remoteSource struct {
	remoteLink
	from      *spec.Source
	inbox     *inbox
	checkSize func(body int) error
	reserve   reserveFunc // may be nil
	unreserve func()      // for the message that is being read; may be nil
	tag       string      // of the current consumer
	acked     uint64      // number of deliveries acknowledged
	highest   uint64      // highest tag acknowledged
	expecting atomic.Bool // messages have been requested
	gotten    chan int    // for each reply to basic.get, the messages left, or -1 if there was none
	watching  sync.WaitGroup
}

// reserveFunc is the type of Broker.ReserveIncoming.
type reserveFunc func(ctx context.Context, body int) (release func())

func openRemoteSource(ctx context.Context, d amqpclient.Dialer, u spec.URI, from *spec.Source, in *inbox,
	checkSize func(body int) error, reserve reserveFunc) (source, error) {
	s := &remoteSource{from: from, inbox: in, checkSize: checkSize, reserve: reserve, gotten: make(chan int, maxGets)}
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
	return s.conn.Close(ctx)
}

// Admit implements amqpclient.Handler.
func (s *remoteSource) Admit(m amqp091.Method, properties, body int) bool {
	if m.ID() == amqp091.BasicReturnID || !s.expecting.Load() {
		return false
	}
	if err := s.checkSize(body); err != nil {
		s.inbox.end(unacceptable(err))
	}
	admitted := s.inbox.reserve(sizeOf(properties, body))
	if admitted && s.reserve != nil {
		s.unreserve = s.reserve(s.life(), body)
	}
	return admitted
}

// Message implements amqpclient.Handler.
func (s *remoteSource) Message(method amqp091.Method, properties amqp091.PropertyBytes, body []byte) {
	m := &message{properties: properties, body: body, unreserve: s.unreserve}
	switch d := method.(type) {
	case *amqp091.BasicDeliver:
		m.tag, m.redelivered, m.exchange, m.routingKey = d.DeliveryTag, d.Redelivered, d.Exchange, d.RoutingKey
	case *amqp091.BasicGetOk:
		m.tag, m.redelivered, m.exchange, m.routingKey = d.DeliveryTag, d.Redelivered, d.Exchange, d.RoutingKey
		defer s.answerGet(int(min(d.MessageCount, maxGets)))
	}
	s.inbox.put(m, sizeOf(len(properties), len(body)))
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
	return maybeStream, 0, 0
}

func (s *remoteSource) consume(ctx context.Context, queue string, prefetch int, arguments amqp091.Table) error {
	qos := &amqp091.BasicQos{PrefetchCount: uint16(prefetch)}
	if _, err := amqpclient.Call[*amqp091.BasicQosOk](ctx, s.conn, qos); err != nil {
		return err
	}
	s.expecting.Store(true)
	ok, err := amqpclient.Call[*amqp091.BasicConsumeOk](ctx, s.conn,
		&amqp091.BasicConsume{Queue: queue, ConsumerTag: s.from.ConsumerTag, Arguments: arguments})
	if err == nil {
		s.tag = ok.ConsumerTag
	}
	return err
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

func (s *remoteSource) ack(ctx context.Context, tags []uint64) error {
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
