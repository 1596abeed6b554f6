package amqpcheck

import (
	"fmt"
	"time"

	"github.com/warrenmq/warren/broker/history"
	"github.com/warrenmq/warren/protocol/amqp091"
)

const (
	publishWindow = 24      // unconfirmed publishes of a channel
	uploadBytes   = 1 << 20 // the broker passes a larger body to the log in parts
	uploadOdds    = 1500    // one in this many bodies is that large
)

// outcome is how the broker must answer a publish.
type outcome int

const (
	accepted outcome = iota
	returned
	nacked
	acceptedOrNacked
)

// publish is a message that a channel publishes.
type publish struct {
	exchange, key string
	properties    amqp091.Properties
	want          outcome

	id          string   // set by channel.publish if empty
	message     *message // nil unless the message goes to a shared queue
	entry       *entry   // nil unless the message goes to the streams
	sent        time.Time
	wasReturned bool
}

// selectConfirms puts the channel into confirm mode.
func (ch *channel) selectConfirms() {
	ch.call(&amqp091.ConfirmSelect{})
	ch.confirming = true
}

// nextID returns the ID of the channel's next message.
func (ch *channel) nextID() string {
	ch.published++
	return fmt.Sprintf("%s.%d", ch.name, ch.published)
}

// publish sends a message without waiting for its outcome.
func (ch *channel) publish(p *publish) {
	if p.id == "" {
		p.id = ch.nextID()
	}
	if ch.failed {
		return
	}
	size := ch.rand.IntN(40)
	if ch.rand.IntN(uploadOdds) == 0 {
		size += uploadBytes
	}
	ch.w.count(func(c *Counts) {
		c.Published++
		c.Uploads += size / uploadBytes
	})
	if ch.confirming || p.want == returned {
		ch.unanswered = append(ch.unanswered, p)
	}
	ch.note("publishes %s to %q with %d bytes", p.id, p.key, size)
	p.properties.DeliveryMode, p.sent = amqp091.Persistent, time.Now()
	mandatory := p.want == returned || !isReplyAddress(p.key) && ch.rand.IntN(4) == 0
	m := amqp091.BasicPublish{Exchange: []byte(p.exchange), RoutingKey: []byte(p.key), Mandatory: mandatory}
	properties, body := must(amqp091.AppendProperties(nil, &p.properties)), history.Small(p.id, size)
	if p.entry != nil {
		ch.w.streams.publishing(p.entry, len(body)+len(properties)+len(p.exchange)+len(p.key)+recordOverhead)
	}
	ch.conn.write(amqp091.AppendContent(m.AppendFrame(nil, ch.number), ch.number, properties, body, frameMax))
}

// toShared returns a publish to a shared queue, which is recorded in the ledger.
func (ch *channel) toShared(queue string) *publish {
	p := &publish{key: queue, id: ch.nextID()}
	p.message = &message{id: p.id, queue: queue, publisher: ch.name, number: ch.published}
	switch queue {
	case singleQueue:
		p.message.group = queue
	case groupQueue:
		p.message.group = fmt.Sprint("g", ch.rand.IntN(groups))
		p.properties.Headers = amqp091.Map{groupHeader: p.message.group}
	case limitedQueue:
		p.want = acceptedOrNacked
	}
	ch.w.ledger.publishing(p.message)
	return p
}

// unroutable returns a publish that the broker must return.
func unroutable() *publish { return &publish{exchange: exchange, key: "nowhere", want: returned} }

// confirm checks a basic.ack or basic.nack.
func (ch *channel) confirm(number uint64, multiple, nack bool) {
	if !ch.confirming || number <= ch.confirmed || number > ch.confirmed+uint64(len(ch.unanswered)) || !multiple && number != ch.confirmed+1 {
		ch.violation("got confirm %d (multiple: %t) after %d, with %d outstanding", number, multiple, ch.confirmed, len(ch.unanswered))
		return
	}
	for ; ch.confirmed < number; ch.confirmed++ {
		p := ch.unanswered[0]
		ch.unanswered = ch.unanswered[1:]
		ch.conn.served(p.sent)
		switch {
		case p.want == returned && !p.wasReturned:
			ch.violation("got no return before the confirm of the unroutable message %s", p.id)
		case p.want != acceptedOrNacked && nack != (p.want == nacked):
			ch.violation("got the wrong confirm for message %s to %s: nack is %t", p.id, p.key, nack)
		case p.message != nil:
			ch.w.ledger.answered(p.message, !nack)
		case p.entry != nil:
			ch.w.streams.confirmed(p.entry)
		}
		if nack {
			ch.w.count(func(c *Counts) { c.Nacked++ })
		}
	}
}

// returned checks a basic.return.
func (ch *channel) returned(id string) {
	for _, p := range ch.unanswered {
		if p.want == returned && !p.wasReturned {
			if p.wasReturned = true; p.id != id {
				ch.violation("got message %q returned, want %s", id, p.id)
			}
			ch.w.count(func(c *Counts) { c.Returned++ })
			return
		}
	}
	ch.violation("got an unexpected return of message %q", id)
}

// awaitConfirms waits until at most n publishes are unconfirmed.
func (ch *channel) awaitConfirms(n int) {
	ch.await("a publish", func() bool { return len(ch.unanswered) <= n })
}

// publishShared publishes to the shared queues, with confirms and without waiting for each.
func publishShared(ch *channel) {
	ch.selectConfirms()
	queues := []string{workQueue, workQueue, singleQueue, groupQueue, groupQueue, inputQueue}
	for ; ch.running(); ch.pause() {
		switch n := ch.rand.IntN(20); {
		case n == 0:
			for range 2 * maxLength {
				ch.publish(ch.toShared(limitedQueue))
			}
		case n < 3:
			ch.publish(unroutable())
		default:
			for range 1 + ch.rand.IntN(2) {
				ch.publish(ch.toShared(queues[ch.rand.IntN(len(queues))]))
			}
		}
		ch.awaitConfirms(publishWindow)
	}
	ch.awaitConfirms(0)
}
