package amqpcheck

import (
	"slices"

	"github.com/warrenmq/warren/protocol/amqp091"
)

// echo publishes to an exclusive or auto-delete queue that only it consumes. Each message must
// arrive exactly once, in order.
func echo(ch *channel) {
	queue, exclusive, noAck := ch.name, ch.rand.IntN(2) == 0, ch.rand.IntN(2) == 0
	var expected []string
	var acked uint64
	ch.onDelivery = func(d delivery) {
		if len(expected) == 0 || d.id != expected[0] {
			ch.violation("got message %s from its own queue, want the first of %v", d.id, expected)
			return
		}
		expected = expected[1:]
	}
	step := func() {
		if !noAck && acked < ch.lastTag {
			acked = ch.lastTag
			ch.send(ackAll.method(acked))
		}
	}
	if ch.rand.IntN(3) > 0 {
		ch.selectConfirms()
	}
	ch.w.setUnused(queue, !exclusive)
	ch.call(&amqp091.QueueDeclare{Queue: queue, Exclusive: exclusive, AutoDelete: !exclusive, Durable: !exclusive})
	ch.call(&amqp091.BasicQos{PrefetchCount: uint16(1 + ch.rand.IntN(8))})
	ch.call(&amqp091.BasicConsume{Queue: queue, ConsumerTag: "own", NoAck: noAck, Exclusive: ch.rand.IntN(2) == 0})
	if !ch.failed {
		ch.w.setUnused(queue, false)
	}
	catchUp := func(n int) {
		for len(expected) > n && !ch.failed {
			step()
			before := len(expected)
			ch.await("a publish to its own queue", func() bool { return len(expected) < before })
		}
	}
	for ; ch.running(); ch.pause() {
		for range 1 + ch.rand.IntN(2) {
			p := &publish{key: queue}
			ch.publish(p)
			expected = append(expected, p.id)
		}
		if ch.rand.IntN(2) == 0 {
			step()
		}
		catchUp(publishWindow)
	}
	catchUp(0)
	step()
	ch.awaitConfirms(0)
	ch.call(&amqp091.BasicCancel{ConsumerTag: "own"})
	if exclusive {
		ch.call(&amqp091.BasicRecover{Requeue: true}) // reveals lost acknowledgements
		ch.expectCount(ch.call(&amqp091.QueueDelete{Queue: queue}), 0)
	}
}

// expectCount checks the message count in the reply to a declare, purge or delete.
func (ch *channel) expectCount(e event, want int) {
	var got uint32
	switch m := e.method.(type) {
	case *amqp091.QueueDeclareOk:
		got = m.MessageCount
	case *amqp091.QueuePurgeOk:
		got = m.MessageCount
	case *amqp091.QueueDeleteOk:
		got = m.MessageCount
	default:
		return
	}
	if int(got) != want {
		ch.violation("got %v with %d messages for its own queue, want %d", e.method.ID(), got, want)
	}
}

// model is the exact state of an exclusive, length-limited queue without consumers.
type model struct {
	*channel
	queue string
	ready []string // message IDs
	bound bool
}

// predict uses a queue whose state it knows, and predicts each confirm, return, message and count.
func predict(ch *channel) {
	m := &model{channel: ch, queue: ch.name}
	ch.selectConfirms()
	m.declare()
	steps := []func(){m.fill, m.fill, m.fill, m.fetch, m.fetch, m.fetch, m.purge, m.declare, m.toggleBinding, m.recreate}
	for ; ch.running(); ch.pause() {
		steps[ch.rand.IntN(len(steps))]()
		ch.awaitConfirms(publishWindow)
	}
	m.delete()
	ch.awaitConfirms(0)
}

func (m *model) declare() {
	m.expectCount(m.call(&amqp091.QueueDeclare{Queue: m.queue, Exclusive: true, Arguments: table(limited)}), len(m.ready))
}

func (m *model) delete() {
	m.expectCount(m.call(&amqp091.QueueDelete{Queue: m.queue}), len(m.ready))
	m.ready, m.bound = nil, false
}

func (m *model) recreate() {
	m.delete()
	m.declare()
}

func (m *model) toggleBinding() {
	if m.bound = !m.bound; m.bound {
		m.call(&amqp091.QueueBind{Queue: m.queue, Exchange: exchange, RoutingKey: m.queue})
	} else {
		m.call(&amqp091.QueueUnbind{Queue: m.queue, Exchange: exchange, RoutingKey: m.queue})
	}
}

// fill publishes a few messages, directly or through the binding.
func (m *model) fill() {
	for range 1 + m.rand.IntN(3) {
		p := &publish{key: m.queue, id: m.nextID()}
		if m.rand.IntN(3) == 0 {
			p.exchange = exchange
		}
		switch {
		case p.exchange != "" && !m.bound:
			p.want = returned
		case len(m.ready) == maxLength:
			p.want = nacked
		default:
			m.ready = append(m.ready, p.id)
		}
		m.publish(p)
	}
}

// purge purges the queue, and publishes more before the reply has arrived.
func (m *model) purge() {
	purged := len(m.ready)
	m.send(&amqp091.QueuePurge{Queue: m.queue})
	m.ready = nil
	m.fill()
	m.expectCount(m.reply(amqp091.QueuePurgeID), purged)
}

// fetch gets the first message and settles it later. A purge in between must spare it.
func (m *model) fetch() {
	noAck := m.rand.IntN(3) == 0
	d, found := m.get(m.queue, noAck)
	if found != (len(m.ready) > 0) || found && d.id != m.ready[0] {
		m.violation("got message %q from its own queue, want the first of %v", d.id, m.ready)
	}
	if !found || m.failed {
		return
	}
	if m.ready = m.ready[1:]; noAck {
		return
	}
	m.pause()
	if m.rand.IntN(3) == 0 {
		m.expectCount(m.call(&amqp091.QueuePurge{Queue: m.queue}), len(m.ready))
		m.ready = nil
	}
	how := m.pickSettlement()
	m.send(how.method(d.tag))
	if how == requeue {
		m.ready = slices.Insert(m.ready, 0, d.id)
	}
}
