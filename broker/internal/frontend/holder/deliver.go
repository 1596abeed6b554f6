package holder

import (
	"context"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/internode/link"
	"github.com/warrenmq/warren/fsm"
)

// Drained is broker.Session.Drained.
func (s *Session) Drained() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.flushReplies()
	s.renewCredit()
}

// deliver passes a message to the client. The leader requeues one that the client cannot be given,
// when it closes the channel. The caller holds mu.
func (s *Session) deliver(d *link.Delivery) {
	switch ch := s.channels.Get(d.Channel); {
	case d.Tag == 0:
		s.receiveReply(ch, d)
	case d.Consumer == 0:
		if c := s.calls[d.Op]; c != nil && c.deliver != nil && !c.abandoned && ch != nil && !ch.closed {
			got := *d // a copy, so that d does not escape to the heap for every delivery
			c.deliver(&got)
		}
		s.answer(&link.Answer{Op: d.Op})
	case ch != nil && !ch.closed && ch.consumers.Get(d.Consumer) != nil:
		ch.deliverTo(ch.consumers.Get(d.Consumer), d)
	}
	s.credit.left -= d.Cost()
	s.renewCredit()
}

// Withholder is a receiver whose flow control may keep a delivery from its client. Offer replaces Deliver
// for an auto-ack consumer with link credit. Unless it has sent the delivery, the front end settles it.
type Withholder interface {
	Offer(d broker.Delivery) (sent bool)
}

// Selector is a receiver that decides for each message whether its client acknowledges it. Select
// replaces Deliver, and the holder acknowledges a delivery that is done. See link.Delivery for lifetime.
type Selector interface {
	Select(d broker.Delivery, lifetime int64) (done bool)
}

// deliverTo passes on a consumer's message. The caller holds the session's mu.
func (ch *Channel) deliverTo(c *consumer, d *link.Delivery) {
	var w Withholder
	if c.credit != nil && c.Consumer.AutoAck {
		w, _ = ch.session.receiver.(Withholder)
	}
	selector, selects := ch.session.receiver.(Selector)
	delivery := ch.track(d, c, c.Consumer.AutoAck && w == nil && !selects)
	delivery.ConsumerTag, delivery.Queue = c.Consumer.Tag, c.Consumer.Queue
	c.credit.use()
	done := false
	if selects {
		done = selector.Select(delivery, d.Lifetime)
	} else if w != nil {
		done = w.Offer(delivery)
	} else {
		ch.session.receiver.Deliver(delivery)
	}
	if done {
		entry, _ := ch.unacked.take(delivery.Tag)
		ch.acknowledge(entry)
	}
}

func (ch *Channel) acknowledge(d delivery) {
	ch.pushSettlement(fsm.Acknowledge, true, d)
	ch.session.holder.outbox.flushLater(ch.session)
}

// track assigns a delivery its tag and records it. With autoAck it also acknowledges the delivery,
// ahead of anything that the client sends in response. The caller holds the session's mu.
func (ch *Channel) track(d *link.Delivery, c *consumer, autoAck bool) broker.Delivery {
	s, m := ch.session, d.Message
	ch.lastTag++
	c.received(m.Sequence)
	entry := delivery{tag: ch.lastTag, leaderTag: d.Tag, queue: d.Queue, sequence: m.Sequence,
		count: m.DeliveryCount + m.Uncounted, consumer: c}
	if autoAck {
		ch.acknowledge(entry)
	} else {
		entry.at = s.now()
		ch.unacked.add(entry)
	}
	return broker.Delivery{Channel: ch.number, Tag: ch.lastTag, Quorum: d.Quorum, Redelivered: m.Redelivered, Message: m}
}

// Get is broker.Channel.Get.
func (ch *Channel) Get(ctx context.Context, queue string, autoAck bool,
	answer func(*broker.Delivery, uint64)) (found bool, err error) {
	request := link.Request{Kind: link.Get, Channel: ch.number, Name: queue, AutoAck: autoAck}
	_, err = ch.session.call(ctx, &call{request: request, deliver: func(d *link.Delivery) {
		delivery := ch.track(d, nil, autoAck)
		delivery.Queue, found = queue, true
		answer(&delivery, d.Ready)
	}})
	return found, err
}
