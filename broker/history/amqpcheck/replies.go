package amqpcheck

import (
	"maps"
	"strings"
	"time"

	"github.com/warrenmq/warren/protocol/amqp091"
)

const replyQueue = "amq.rabbitmq.reply-to"

func isReplyAddress(key string) bool { return strings.HasPrefix(key, replyQueue) }

// respond answers requests with direct replies. A reply's ID is that of its request, a space and a
// part that differs if the request is redelivered.
func respond(ch *channel) {
	var sent uint64
	unconfirmed := map[uint64]bool{} // replies to different requesters are confirmed in any order
	ch.onConfirm = func(number uint64, multiple, nack bool) {
		if nack || !unconfirmed[number] {
			ch.violation("got confirm %d (nack: %t) for its direct replies, with %d outstanding", number, nack, len(unconfirmed))
		}
		maps.DeleteFunc(unconfirmed, func(n uint64, _ bool) bool { return n == number || multiple && n < number })
	}
	ch.call(&amqp091.ConfirmSelect{})
	ch.consume(requestQueue, func(c *claim) {
		ch.w.ledger.replying(c)
		sent++
		unconfirmed[sent] = true
		ch.publish(&publish{key: c.replyTo, id: c.id + " " + ch.nextID()})
		ch.settle(c, ack)
	})
	// Closing the channel would discard replies that an alarm blocks.
	ch.await("a direct reply", func() bool { return len(unconfirmed) == 0 })
}

// request publishes requests without confirms. Each must be answered, unless a connection that sent
// a reply to it was lost, and no reply may arrive twice.
func request(ch *channel) {
	const window = 4
	waiting, seen := map[string]*message{}, map[string]bool{}
	ch.onDelivery = func(d delivery) {
		id, _, _ := strings.Cut(d.id, " ")
		if seen[d.id] || !strings.HasPrefix(id, ch.name+".") {
			ch.violation("got the direct reply %q, which is a duplicate or not its own", d.id)
		}
		seen[d.id] = true
		delete(waiting, id)
		ch.w.count(func(c *Counts) { c.Replies++ })
	}
	awaitReplies := func(n int) {
		deadline := time.Now().Add(ch.w.config.Patience)
		for !ch.failed && !ch.handleUntil(ch.w.config.Pace, nil, nil, func() bool { return len(waiting) <= n }) {
			for id, m := range waiting {
				if ch.w.ledger.replyMayBeLost(m) {
					delete(waiting, id)
				} else if time.Now().After(deadline) {
					ch.violation("waited %v for the direct reply to %s", ch.w.config.Patience, id)
				}
			}
		}
	}
	ch.call(&amqp091.BasicConsume{Queue: replyQueue, NoAck: true})
	for ; ch.running(); ch.pause() {
		p := ch.toShared(requestQueue)
		p.properties.ReplyTo, waiting[p.id] = replyQueue, p.message
		ch.publish(p)
		awaitReplies(window)
	}
	awaitReplies(0)
}
