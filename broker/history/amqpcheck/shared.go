package amqpcheck

import (
	"maps"
	"slices"
	"time"

	"github.com/warrenmq/warren/protocol/amqp091"
)

// The exchange and the queues that all clients share.
const (
	exchange     = "ac-direct"
	workQueue    = "ac-work"
	singleQueue  = "ac-single"   // has a single active consumer
	groupQueue   = "ac-groups"   // has message groups
	limitedQueue = "ac-limited"  // rejects publishes when full
	inputQueue   = "ac-input"    // is forwarded to workQueue in transactions
	requestQueue = "ac-requests" // is answered with direct replies
)

const (
	groupHeader = "group"
	groups      = 5
	maxLength   = 3 // of length-limited queues
)

var limited = amqp091.Map{"x-max-length": maxLength, "x-overflow": "reject-publish"}

var sharedQueues = []struct {
	name      string
	arguments amqp091.Map
}{
	{workQueue, nil},
	{singleQueue, amqp091.Map{"x-single-active-consumer": true}},
	{groupQueue, amqp091.Map{"x-group-key": groupHeader}},
	{limitedQueue, limited},
	{inputQueue, nil},
	{requestQueue, nil},
	{jobQueue, oneAttempt},
}

func declareShared(ch *channel) {
	ch.call(&amqp091.ExchangeDeclare{Exchange: exchange, Type: "direct", Durable: true})
	ch.call(&amqp091.QueueDeclare{Queue: failedQueue, Durable: true})
	for _, q := range sharedQueues {
		ch.call(&amqp091.QueueDeclare{Queue: q.name, Durable: true, Arguments: table(q.arguments)})
	}
}

// deleteShared deletes what the broker does not delete by itself. It first fetches the remaining
// messages, among which are those whose acknowledgement the broker lost.
func deleteShared(ch *channel) {
	declareShared(ch) // an earlier attempt may have deleted some
	for _, q := range sharedQueues {
		for d, found := ch.get(q.name, false); found; d, found = ch.get(q.name, false) {
			ch.settle(ch.hold(q.name, d), ack)
		}
		ch.call(&amqp091.QueueDelete{Queue: q.name})
	}
	ch.call(&amqp091.QueueDelete{Queue: failedQueue})
	for _, queue := range slices.Sorted(maps.Keys(ch.w.unused)) { // all other clients have stopped
		ch.call(&amqp091.QueueDelete{Queue: queue})
	}
	ch.call(&amqp091.ExchangeDelete{Exchange: exchange})
}

// settlement is what a consumer does with a delivery.
type settlement int

const (
	ack    settlement = iota
	ackAll            // also acknowledges all earlier deliveries
	reject
	requeue
)

func (s settlement) method(tag uint64) amqp091.Method {
	if s == ack || s == ackAll {
		return &amqp091.BasicAck{DeliveryTag: tag, Multiple: s == ackAll}
	}
	return &amqp091.BasicReject{DeliveryTag: tag, Requeue: s == requeue}
}

// draining reports whether consumers should acknowledge everything at once.
func (ch *channel) draining() bool { return ch.w.producing.Err() != nil }

func (ch *channel) pickSettlement() settlement {
	if ch.draining() {
		return ack
	}
	return [...]settlement{ack, ack, ack, ack, ack, ackAll, reject, requeue, requeue}[ch.rand.IntN(9)]
}

// holdTime picks how long a consumer holds a delivery.
func (ch *channel) holdTime() time.Duration {
	if ch.draining() || ch.rand.IntN(4) > 0 {
		return 0
	}
	return ch.w.paces(ch.rand, 8)
}

// hold records a delivery from a shared queue.
func (ch *channel) hold(queue string, d delivery) *claim {
	c := &claim{conn: ch.conn, channel: ch.name, delivery: d}
	ch.w.ledger.delivered(queue, c)
	ch.held = append(ch.held, c)
	return c
}

// settle settles a held delivery outside a transaction.
func (ch *channel) settle(c *claim, how settlement) {
	if ch.failed {
		return
	}
	ch.held = slices.DeleteFunc(ch.held, func(h *claim) bool {
		switch {
		case h != c && (how != ackAll || h.tag > c.tag):
			return false
		case how == requeue:
			ch.w.ledger.release(h)
		default:
			ch.w.ledger.acknowledging(h)
			ch.acked = append(ch.acked, h)
		}
		return true
	})
	ch.send(how.method(c.tag))
}

// consume starts a consumer on a shared queue, and passes each delivery to use after holding it for
// a while. use must remove it from ch.held, unless it wants it again.
func (ch *channel) consume(queue string, use func(*claim)) {
	prefetch := 2 + ch.rand.IntN(6)
	ch.onDelivery = func(d delivery) {
		if ch.hold(queue, d).due = time.Now().Add(ch.holdTime()); len(ch.held) > prefetch {
			ch.violation("holds %d deliveries of queue %s with a prefetch count of %d", len(ch.held), queue, prefetch)
		}
	}
	ch.call(&amqp091.BasicQos{PrefetchCount: uint16(prefetch)})
	ch.call(&amqp091.BasicConsume{Queue: queue, ConsumerTag: "shared"})
	for ch.running() {
		wait, n := time.Hour, len(ch.held)
		if n > 0 {
			next := slices.MinFunc(ch.held, func(a, b *claim) int { return a.due.Compare(b.due) })
			if wait = time.Until(next.due); wait <= 0 {
				use(next)
				continue
			}
		}
		ch.handleUntil(wait, ch.life.Done(), nil, func() bool { return len(ch.held) > n })
	}
	// Deliveries outlive their consumer. A single active consumer would hand over without them.
	if queue != singleQueue && ch.rand.IntN(2) == 0 {
		ch.call(&amqp091.BasicCancel{ConsumerTag: "shared"})
		ch.onDelivery = nil
		for len(ch.held) > 0 && !ch.failed && ch.rand.IntN(4) > 0 {
			ch.pause()
			use(ch.held[0])
		}
	}
}

// consumeShared returns a script that acknowledges, rejects or requeues a queue's messages.
func consumeShared(queue string) script {
	return func(ch *channel) { ch.consume(queue, func(c *claim) { ch.settle(c, ch.pickSettlement()) }) }
}

// getShared fetches messages with basic.get.
func getShared(ch *channel) {
	for ; ch.running(); ch.pause() {
		if d, found := ch.get(workQueue, false); found {
			ch.hold(workQueue, d)
		}
		if len(ch.held) > 0 && ch.rand.IntN(3) > 0 {
			ch.settle(ch.held[0], ch.pickSettlement())
		}
	}
}

// forward acknowledges each message of inputQueue and publishes two others in one transaction. It
// rolls some transactions back.
func forward(ch *channel) {
	ch.call(&amqp091.TxSelect{})
	ch.consume(inputQueue, func(c *claim) {
		first, second := ch.toShared(workQueue), ch.toShared(groupQueue)
		tx := ch.w.ledger.begin(c, first.message, second.message)
		commit := ch.draining() || ch.rand.IntN(6) > 0
		ch.publish(first)
		ch.send(ack.method(c.tag))
		if commit && ch.rand.IntN(3) == 0 {
			ch.publish(unroutable())
		}
		if !ch.draining() && ch.rand.IntN(4) == 0 {
			ch.pause()
		}
		ch.publish(second)
		if !commit {
			ch.w.ledger.answered(first.message, false)
			ch.w.ledger.answered(second.message, false)
			ch.call(&amqp091.TxRollback{})
			return
		}
		ch.held = slices.DeleteFunc(ch.held, func(h *claim) bool { return h == c })
		ch.call(&amqp091.TxCommit{})
		if ch.failed {
			return
		}
		ch.w.ledger.commit(tx)
		ch.w.count(func(c *Counts) { c.Transactions++ })
		if len(ch.unanswered) > 0 && !ch.unanswered[0].wasReturned {
			ch.violation("got no return of the unroutable message %s before tx.commit-ok", ch.unanswered[0].id)
		}
		ch.unanswered = nil
	})
}
