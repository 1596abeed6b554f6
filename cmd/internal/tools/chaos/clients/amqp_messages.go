package clients

import (
	"context"
	"errors"
	"strconv"

	amqp091 "github.com/rabbitmq/amqp091-go"
)

func publishing(p Publish) amqp091.Publishing {
	m := amqp091.Publishing{DeliveryMode: amqp091.Persistent, MessageId: p.ID, Body: p.Body, Headers: p.Headers, Priority: p.Priority}
	if p.Expiration > 0 {
		m.Expiration = strconv.FormatInt(p.Expiration.Milliseconds(), 10)
	}
	return m
}

func (s *amqp) Publish(ctx context.Context, p Publish) (Pending, bool) {
	ch, err := s.channel(forPublishing, func(ch *amqp091.Channel) error { return ch.Confirm(false) })
	if err != nil {
		return nil, false
	}
	confirm, err := ch.PublishWithDeferredConfirm(p.Exchange, p.Key, false, false, publishing(p))
	if err != nil {
		return nil, false
	}
	return amqpPending{ch, confirm}, true
}

type amqpPending struct {
	ch channel
	*amqp091.DeferredConfirmation
}

// Wait implements Pending. The client library reports a publish on a closed channel as nacked even
// though it may have taken effect, so Wait returns the outcome Unknown in that case.
func (p amqpPending) Wait(ctx context.Context) (Outcome, error) {
	confirmed, err := p.WaitContext(ctx)
	switch {
	case confirmed:
		return Confirmed, nil
	case err != nil:
		return Unknown, nil
	case p.ch.IsClosed():
		return Unknown, p.ch.closeError()
	}
	return Refused, nil
}

func (s *amqp) delivery(d amqp091.Delivery, queue string) *Delivery {
	return &Delivery{ID: d.MessageId, Queue: queue, Body: d.Body, Headers: d.Headers, Redelivered: d.Redelivered,
		Opened: s.opened, raw: d}
}

func (s *amqp) Consume(ctx context.Context, queue string, prefetch int) (Consumer, error) {
	return s.ConsumeWith(ctx, queue, prefetch, nil)
}

func (s *amqp) ConsumeWith(ctx context.Context, queue string, prefetch int, arguments map[string]any) (Consumer, error) {
	defer context.AfterFunc(ctx, s.Break)()
	ch, err := s.channel(forConsuming, nil)
	if err == nil {
		err = ch.Qos(prefetch, 0, false)
	}
	if err != nil {
		return nil, s.unexpected(err)
	}
	cancelled := ch.NotifyCancel(make(chan string, 1))
	deliveries, err := ch.Consume(queue, "", false, false, false, false, arguments)
	if err != nil {
		return nil, s.unexpected(err)
	}
	return &amqpConsumer{s, ch, queue, deliveries, cancelled}, nil
}

type amqpConsumer struct {
	session    *amqp
	ch         channel
	queue      string
	deliveries <-chan amqp091.Delivery
	cancelled  <-chan string
}

// Next implements Consumer.
func (c *amqpConsumer) Next(ctx context.Context) (*Delivery, error) {
	select {
	case d, ok := <-c.deliveries:
		if ok {
			return c.session.delivery(d, c.queue), nil
		}
		select {
		case tag, ok := <-c.cancelled:
			if ok {
				return nil, &amqp091.Error{Code: amqp091.NotFound, Reason: "the broker cancelled the consumer " + tag, Server: true}
			}
		default:
		}
		return nil, c.ch.closeError()
	case <-ctx.Done():
		return nil, nil
	}
}

func (s *amqp) Get(ctx context.Context, queue string) (*Delivery, error) {
	defer context.AfterFunc(ctx, s.Break)()
	ch, err := s.channel(forConsuming, nil)
	if err != nil {
		return nil, s.unexpected(err)
	}
	return s.get(ch.Channel, queue)
}

func (s *amqp) get(ch *amqp091.Channel, queue string) (*Delivery, error) {
	d, ok, err := ch.Get(queue, false)
	if err != nil || !ok {
		return nil, s.unexpected(err)
	}
	return s.delivery(d, queue), nil
}

func (s *amqp) Settle(d *Delivery, how Disposition) {
	raw := d.raw.(amqp091.Delivery)
	var err error
	switch how {
	case Ack:
		err = raw.Ack(false)
	case Reject:
		err = raw.Reject(false)
	case Requeue:
		_ = raw.Nack(false, true)
		return
	}
	if err == nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.sent = append(s.sent, settlement{d, how})
	}
}

func (s *amqp) Begin(ctx context.Context) (Transaction, bool) {
	defer context.AfterFunc(ctx, s.Break)()
	ch, err := s.channel(forTransactions, (*amqp091.Channel).Tx)
	return &amqpTransaction{session: s, ch: ch.Channel}, err == nil
}

// amqpTransaction buffers its publishes until Commit, as nativeTransaction does.
type amqpTransaction struct {
	session   *amqp
	ch        *amqp091.Channel
	fetched   []*Delivery
	publishes []Publish
}

func (t *amqpTransaction) Get(ctx context.Context, queue string) (*Delivery, error) {
	defer context.AfterFunc(ctx, t.session.Break)()
	d, err := t.session.get(t.ch, queue)
	if d != nil {
		t.fetched = append(t.fetched, d)
	}
	return d, err
}

func (t *amqpTransaction) Publish(p Publish) { t.publishes = append(t.publishes, p) }

func (t *amqpTransaction) Commit(ctx context.Context) (Outcome, error) {
	defer context.AfterFunc(ctx, t.session.Break)()
	var err error
	for _, p := range t.publishes {
		if err == nil {
			err = t.ch.Publish(p.Exchange, p.Key, false, false, publishing(p))
		}
	}
	for _, d := range t.fetched {
		if err == nil {
			err = d.raw.(amqp091.Delivery).Ack(false)
		}
	}
	if err != nil { // the broker discards the transaction with the channel
		return Abandoned, nil
	}
	err = t.ch.TxCommit()
	var refused *amqp091.Error
	switch {
	case err == nil:
		return Confirmed, nil
	case errors.As(err, &refused) && refused.Server && refused.Code == amqp091.PreconditionFailed:
		return Refused, nil
	}
	return Unknown, t.session.unexpected(err)
}

// Rollback closes the channel, which requeues the messages that Get returned.
func (t *amqpTransaction) Rollback() { _ = t.ch.Close() }
