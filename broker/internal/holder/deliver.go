package holder

import (
	"context"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/link"
	"github.com/warrenmq/warren/fsm"
)

const (
	// maxWindow is the most bytes of deliveries that may be in flight to a session.
	maxWindow = 1 << 20
	// A session's window doubles while it uses half of it within growthInterval.
	growthInterval = 20 * time.Millisecond
)

// deliveryCredit tracks how many bytes of deliveries the leader may still send. The window is large
// only while the client keeps up, because all of it may arrive after the client has stopped reading.
type deliveryCredit struct {
	left, window int
	unsent       int           // credit that is counted in left, but not sent yet
	granted      time.Duration // when credit was last added
}

// take returns the credit to send.
func (c *deliveryCredit) take() (bytes int) {
	bytes, c.unsent = c.unsent, 0
	return bytes
}

// renewCredit lets the leader send more if half of the window is used and the client can take it.
// The caller holds mu.
func (s *Session) renewCredit() {
	c := &s.credit
	if c.left > c.window/2 || !s.receiver.Writable() { // the front end calls Drained later
		return
	}
	now := s.now()
	if now-c.granted < growthInterval {
		c.window = min(2*c.window, maxWindow)
	} else {
		c.window = max(c.window/2, link.InitialCredit)
	}
	c.unsent += max(c.window-c.left, 0)
	c.left, c.granted = max(c.window, c.left), now
	s.holder.outbox.flushLater(s)
}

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
	switch ch := s.channels[d.Channel]; {
	case d.Tag == 0:
		s.receiveReply(ch, d)
	case d.Consumer == 0:
		if c := s.calls[d.Op]; c != nil && c.deliver != nil && !c.abandoned && ch != nil && !ch.closed {
			c.deliver(d)
		}
		s.answer(&link.Answer{Op: d.Op})
	case ch != nil && !ch.closed && ch.consumers[d.Consumer] != nil:
		c := ch.consumers[d.Consumer]
		delivery := ch.track(d, c, c.Consumer.AutoAck)
		delivery.ConsumerTag, delivery.Queue = c.Consumer.Tag, c.Consumer.Queue
		s.receiver.Deliver(delivery)
	}
	s.credit.left -= d.Cost()
	s.renewCredit()
}

// track assigns a delivery its tag and records it. With autoAck it also acknowledges the delivery,
// ahead of anything that the client sends in response. The caller holds the session's mu.
func (ch *Channel) track(d *link.Delivery, c *consumer, autoAck bool) broker.Delivery {
	s, m := ch.session, d.Message
	ch.lastTag++
	entry := delivery{tag: ch.lastTag, leaderTag: d.Tag, queue: d.Queue, sequence: m.Sequence,
		count: m.DeliveryCount, consumer: c}
	if autoAck {
		ch.pushSettlement(fsm.Acknowledge, true, entry)
		s.holder.outbox.flushLater(s)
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
