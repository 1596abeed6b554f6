package amqpcheck

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/warrenmq/warren/protocol/amqp091"
)

const (
	subscriptionLife = 20          // longest life of a stream's consumer, in units of Config.Pace
	seekAge          = time.Second // the interval of atAge
	seekBack         = 30          // most messages by which atOffset starts before the end
)

// start is a value of x-stream-offset.
type start struct {
	kind   startKind
	offset int // for atOffset; at most the next offset
}

type startKind int

const (
	atFirst startKind = iota
	atLast
	atNext
	atAge
	atOffset
)

func (s start) argument() any {
	return [...]any{atFirst: "first", atLast: "last", atNext: "next", atAge: seekAge.String(), atOffset: int64(s.offset)}[s.kind]
}

func (c *cursor) subscription() *subscription {
	return &subscription{stream: c.stream, filter: c.filter, cursor: c, start: start{kind: atFirst}}
}

func (s *subscription) arguments() amqp091.Table {
	m := amqp091.Map{"x-stream-offset": s.start.argument()}
	if s.cursor != nil {
		m["x-stream-cursor"] = s.cursor.name
	}
	var values []any
	for _, label := range s.filter {
		if label == unlabelled {
			m["x-stream-match-unfiltered"] = true
		} else {
			values = append(values, label)
		}
	}
	if values != nil {
		m["x-stream-filter"] = values
	}
	return table(m)
}

// reader is a channel's consumer of a stream. It checks what needs no knowledge of other consumers,
// and passes the rest to the ledger.
type reader struct {
	ch       *channel
	ledger   *streamLedger
	sub      *subscription
	prefetch int

	first, next int          // offset of the first delivery, and the one after the last; next is 0 without any
	held        []*reading   // unsettled deliveries, in tag order
	requeued    map[int]bool // with a cursor: offsets that must be delivered again
}

// reading is an unsettled delivery from a stream.
type reading struct {
	delivery
	due time.Time // when the script settles it
}

// subscribe starts a consumer. The channel must have no other.
func (ch *channel) subscribe(s *subscription, prefetch int) *reader {
	r := &reader{ch: ch, ledger: ch.w.streams, sub: s, prefetch: prefetch, requeued: map[int]bool{}}
	ch.onDelivery = r.receive
	ch.call(&amqp091.BasicQos{PrefetchCount: uint16(prefetch)})
	s.conn, s.channel = ch.conn, ch.name
	r.ledger.subscribing(s)
	ch.call(&amqp091.BasicConsume{Queue: s.stream.name, ConsumerTag: "stream", Arguments: s.arguments()})
	r.ledger.subscribed(s, !ch.failed)
	ch.note("reads %v", s)
	return r
}

func (r *reader) receive(d delivery) {
	r.ch.note("reads offset %d", d.offset)
	switch {
	case d.offset < 0:
		r.ch.violation("got message %s from %v without an offset", d.id, r.sub)
	case d.redelivered && !r.requeued[d.offset]:
		r.ch.violation("got offset %d of %v flagged as redelivered, although it was not requeued", d.offset, r.sub)
	case !d.redelivered && d.offset < r.next:
		r.ch.violation("REPEATED: got offset %d of %v after offset %d", d.offset, r.sub, r.next-1)
	case len(r.held) == r.prefetch:
		r.ch.violation("got more deliveries of %v than its prefetch count of %d", r.sub, r.prefetch)
	}
	if r.ch.failed {
		return
	}
	if r.next == 0 {
		r.first = d.offset
	}
	r.next = max(r.next, d.offset+1)
	delete(r.requeued, d.offset)
	h := &reading{d, time.Now()}
	if r.ch.rand.IntN(2) == 0 {
		h.due = h.due.Add(r.ch.holdTime())
	}
	r.held = append(r.held, h)
	r.ledger.delivered(r.sub, d)
}

// take removes the deliveries that a settlement covers from r.held. It returns the offsets that the
// cursor may then pass.
func (r *reader) take(h *reading, how settlement) (finished []int) {
	r.held = slices.DeleteFunc(r.held, func(other *reading) bool {
		switch {
		case other != h && (how != ackAll || other.tag > h.tag):
			return false
		case how != requeue:
			finished = append(finished, other.offset)
		case r.sub.cursor != nil:
			r.requeued[other.offset] = true
		}
		return true
	})
	r.ledger.holding(r.sub, len(r.held))
	return finished
}

// settle settles a held delivery outside a transaction.
func (r *reader) settle(h *reading, how settlement) {
	if finished := r.take(h, how); !r.ch.failed {
		r.ledger.finishing(r.sub, finished, nil)
		r.ch.send(how.method(h.tag))
	}
}

// settleInTransaction settles a held delivery and publishes a message in one transaction, so that
// the message shows whether the transaction was applied. It rolls some transactions back.
func (r *reader) settleInTransaction(h *reading, how settlement) {
	ch, output := r.ch, r.ch.toStreams(outputLabel)
	ch.send(how.method(h.tag))
	ch.publish(output)
	if ch.failed {
		return
	}
	if !ch.draining() && ch.rand.IntN(8) == 0 {
		r.ledger.rollingBack(output.entry)
		ch.call(&amqp091.TxRollback{})
		return
	}
	r.ledger.finishing(r.sub, r.take(h, how), output.entry)
	r.checkpoint(output.entry)
	ch.call(&amqp091.TxCommit{})
	if !ch.failed {
		r.ledger.confirmed(output.entry)
		ch.w.count(func(c *Counts) { c.Transactions++ })
	}
}

// checkpoint records where the cursor must be once the settlements so far are applied. It returns nil
// if they do not move the cursor. output is the message of their transaction, or nil.
func (r *reader) checkpoint(output *entry) *checkpoint {
	pending := append(slices.Collect(maps.Keys(r.requeued)), r.next)
	for _, h := range r.held {
		pending = append(pending, h.offset)
	}
	if position := slices.Min(pending); position > r.first {
		return r.ledger.checkpoint(r.sub, position, output)
	}
	return nil
}

func (r *reader) cancel() {
	r.ledger.leaving(r.sub)
	r.ch.call(&amqp091.BasicCancel{ConsumerTag: "stream"})
	r.ch.onDelivery = nil
}

// run passes each delivery to settle when it is due, for a random time.
func (r *reader) run(settle func(*reading, settlement)) {
	ch := r.ch
	life, cancel := context.WithTimeout(ch.life, ch.w.paces(ch.rand, subscriptionLife))
	defer cancel()
	for !ch.failed && life.Err() == nil {
		wait, n := time.Hour, len(r.held)
		if n > 0 {
			next := slices.MinFunc(r.held, func(a, b *reading) int { return a.due.Compare(b.due) })
			if wait = time.Until(next.due); wait <= 0 {
				settle(next, ch.pickSettlement())
				continue
			}
		}
		ch.handleUntil(wait, life.Done(), nil, func() bool { return len(r.held) > n })
	}
}

// expectProgress frees the consumer's credit and waits for a delivery, if the broker owes it one.
func (r *reader) expectProgress(settle func(*reading, settlement)) {
	for len(r.held) > 0 && !r.ch.failed {
		settle(r.held[len(r.held)-1], ackAll)
	}
	owed := len(r.requeued) > 0 || r.sub.cursor == nil && r.next > 0 && r.ledger.knowsMatch(r.sub.filter, r.next)
	if owed && r.sub.stream == fullStream {
		r.ch.await(fmt.Sprintf("reading %v after offset %d", r.sub, r.next-1), func() bool { return len(r.held) > 0 })
	}
}

// browse reads a stream for a while, from any position and without a cursor.
func browse(ch *channel) {
	s := &subscription{stream: streams[ch.rand.IntN(len(streams))], filter: filters[ch.rand.IntN(len(filters))],
		start: start{startKind(ch.rand.IntN(int(atOffset) + 1)), max(ch.w.streams.length()-ch.rand.IntN(seekBack), 0)}}
	r := ch.subscribe(s, 1+ch.rand.IntN(8))
	r.run(r.settle)
	r.expectProgress(r.settle)
}

// follow reads a stream for a while through a cursor, which other consumers also use.
func follow(ch *channel) {
	c := cursors[ch.rand.IntN(len(cursors))]
	if c.transactional {
		ch.call(&amqp091.TxSelect{})
	}
	r := ch.subscribe(c.subscription(), 2+ch.rand.IntN(6))
	settle := r.settle
	if c.transactional {
		settle = r.settleInTransaction
	}
	r.run(settle)
	switch ch.rand.IntN(4) {
	case 0:
		r.expectProgress(settle)
	case 1: // deliveries outlive their consumer, and still move the cursor
		r.cancel()
		for len(r.held) > 0 && !ch.failed && ch.rand.IntN(4) > 0 {
			ch.pause()
			settle(r.held[ch.rand.IntN(len(r.held))], ch.pickSettlement())
		}
	}
	if !c.transactional && !ch.failed {
		p := r.checkpoint(nil)
		ch.onClosed = func() { r.ledger.answered(p) }
	}
	r.ledger.leaving(r.sub)
}
