package amqpcheck

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/warrenmq/warren/broker/history"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// burstPause is the longest pause of a script during a burst.
const burstPause = 8 * time.Millisecond

// channel is an AMQP channel that one goroutine uses. It handles events only while it waits. Once
// it has failed, its methods do nothing and it reports no violation, so scripts need not check for
// errors.
type channel struct {
	w      *Workload
	conn   *conn
	name   string
	number uint16
	inbox  *inbox
	rand   *rand.Rand
	life   context.Context // ends when the script should finish
	failed bool            // the connection has ended

	replies    []event        // replies to requests, not yet taken
	onDelivery func(delivery) // handles basic.deliver
	lastTag    uint64
	closing    bool
	onClosed   func() // if not nil, called after channel.close-ok

	onConfirm  func(number uint64, multiple, nack bool) // confirm, unless the script replaces it
	confirming bool
	published  int        // number of publishes
	confirmed  uint64     // highest confirm number
	unanswered []*publish // awaiting a confirm or the end of their transaction

	held  []*claim // unsettled deliveries from shared queues, in tag order
	acked []*claim // acknowledged or rejected, but not known to be committed
}

// delivery is a message received by a consumer or with basic.get.
type delivery struct {
	id, replyTo string
	tag         uint64
	redelivered bool
	offset      int // see event
}

// open opens a channel. generation distinguishes the channels that use the same number.
func (c *conn) open(life context.Context, number uint16, generation int, r *rand.Rand) *channel {
	ch := &channel{w: c.w, conn: c, name: fmt.Sprintf("%s/%d-%d", c.name, number, generation), number: number,
		inbox: &inbox{filled: make(chan struct{}, 1)}, rand: r, life: life}
	ch.onConfirm = ch.confirm
	c.mu.Lock()
	c.inboxes[number] = ch.inbox
	c.mu.Unlock()
	ch.call(&amqp091.ChannelOpen{})
	return ch
}

// close closes the channel, which requeues its deliveries and commits its acknowledgements.
func (ch *channel) close() {
	for _, c := range ch.held {
		ch.w.ledger.release(c)
	}
	ch.held, ch.closing = nil, true
	ch.call(&amqp091.ChannelClose{ReplyCode: uint16(amqp091.ReplySuccess)})
	if !ch.failed {
		ch.w.ledger.committed(ch.acked)
		if ch.onClosed != nil {
			ch.onClosed()
		}
	}
}

// running reports whether the script should continue.
func (ch *channel) running() bool { return !ch.failed && ch.life.Err() == nil }

// violation records a violation and abandons the connection, whose state is now unknown.
func (ch *channel) violation(format string, args ...any) {
	if !ch.failed {
		ch.w.config.History.Violation("channel %s "+format, append([]any{ch.name}, args...)...)
		ch.failed = true
		ch.conn.abandon()
	}
}

func (ch *channel) note(format string, args ...any) {
	ch.w.config.History.Note("%s "+format, append([]any{ch.name}, args...)...)
}

func (ch *channel) send(m amqp091.Method) {
	if !ch.failed {
		ch.note("sends %v %+v", m.ID(), m)
		ch.conn.write(m.AppendFrame(nil, ch.number))
	}
}

// call sends a request and returns its reply, which has no method if the channel has failed.
func (ch *channel) call(m amqp091.Method) event {
	ch.send(m)
	return ch.reply(m.ID())
}

// reply waits for the reply to a request that was sent.
func (ch *channel) reply(request amqp091.MethodID) (e event) {
	ch.await(request.String(), func() bool { return len(ch.replies) > 0 })
	if ch.failed {
		return event{}
	}
	e, ch.replies = ch.replies[0], ch.replies[1:]
	if id := e.method.ID(); id != request+1 && (request != amqp091.BasicGetID || id != amqp091.BasicGetEmptyID) {
		ch.violation("sent %v and got %v", request, id)
		return event{}
	}
	ch.w.count(func(c *Counts) { c.Requests++ })
	return e
}

// get fetches a message, and reports whether there was one.
func (ch *channel) get(queue string, noAck bool) (d delivery, found bool) {
	e := ch.call(&amqp091.BasicGet{Queue: queue, NoAck: noAck})
	if m, ok := e.method.(*amqp091.BasicGetOk); ok {
		return delivery{id: history.Read(e.body), tag: m.DeliveryTag, redelivered: m.Redelivered}, true
	}
	return delivery{}, false
}

// await handles events until done returns true. Exceeding Config.Patience is a violation.
func (ch *channel) await(what string, done func() bool) {
	if !ch.handleUntil(ch.w.config.Patience, nil, nil, done) {
		ch.violation("waited %v for the outcome of %s", ch.w.config.Patience, what)
	}
}

// pause handles events for a random time between a script's steps.
func (ch *channel) pause() {
	bursting, next := ch.w.burst()
	d := ch.w.paces(ch.rand, 2)
	if bursting {
		d %= burstPause
	}
	ch.handleUntil(d, ch.life.Done(), next, func() bool { return false })
}

// handleUntil handles events until done returns true, and reports whether it did. It gives up after
// the timeout, when the channel fails, or when stop or burst is closed.
func (ch *channel) handleUntil(timeout time.Duration, stop, burst <-chan struct{}, done func() bool) bool {
	timer := time.NewTimer(timeout)
	defer timer.Stop()
	for ended := false; !ch.failed; {
		if done() {
			return true
		}
		if e, ok := ch.conn.take(ch.inbox); ok {
			ch.handle(e)
			continue
		}
		if ch.failed = ended; ended {
			break
		}
		select {
		case <-ch.inbox.filled:
		case <-ch.conn.done:
			ended = true
		case <-timer.C:
			return false
		case <-stop:
			return false
		case <-burst:
			return false
		}
	}
	return false
}

func (ch *channel) handle(e event) {
	ch.note("gets %v %+v %.40s", e.method.ID(), e.method, e.body)
	switch m := e.method.(type) {
	case *amqp091.BasicAck:
		ch.onConfirm(m.DeliveryTag, m.Multiple, false)
	case *amqp091.BasicNack:
		ch.onConfirm(m.DeliveryTag, m.Multiple, true)
	case *amqp091.BasicReturn:
		ch.returned(history.Read(e.body))
	case *amqp091.BasicDeliver:
		id := ch.checkDelivery(m.DeliveryTag, e.body)
		if ch.onDelivery == nil {
			ch.violation("got message %s without a consumer", id)
		} else if !ch.closing && !ch.failed {
			ch.onDelivery(delivery{id, e.replyTo, m.DeliveryTag, m.Redelivered, e.offset})
		}
	case *amqp091.BasicGetOk:
		ch.checkDelivery(m.DeliveryTag, e.body)
		ch.replies = append(ch.replies, e)
	case *amqp091.BasicCancel:
		ch.violation("lost its consumer %s", m.ConsumerTag)
	case *amqp091.ChannelClose:
		ch.violation("was closed by the broker: %d %s", m.ReplyCode, m.ReplyText)
	default:
		ch.replies = append(ch.replies, e)
	}
}

// checkDelivery checks a delivery's tag and body, and returns the message's ID.
func (ch *channel) checkDelivery(tag uint64, body []byte) (id string) {
	ch.w.count(func(c *Counts) { c.Delivered++ })
	ch.lastTag++
	if tag != ch.lastTag {
		ch.violation("got delivery tag %d, want %d", tag, ch.lastTag)
	}
	if id = history.Read(body); id == "" {
		ch.violation("got a corrupt body of %d bytes", len(body))
	}
	return id
}
