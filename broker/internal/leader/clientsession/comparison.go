package clientsession

import (
	"github.com/warrenmq/warren/broker/internal/leader/dispatch"
	"github.com/warrenmq/warren/broker/internal/leader/unacked"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/native"
)

// Contents is what a channel of a session has on the leader.
type Contents struct {
	Consumers  map[string]*dispatch.Consumer // by tag
	Deliveries map[uint64]unacked.Delivery   // by tag
}

// Comparison compares a report with a session that the leader still has. The two differ by the frames
// that were in flight on the client's previous connection.
type Comparison struct {
	report *native.Resume
	claims []claim // by position in the report
}

// claim is what a reported delivery's ticket says, and what the state says about that message.
type claim struct {
	fsm.KeptDelivery
	queue         uint64 // 0 if the ticket is malformed, or names a queue of another vhost
	gone, current bool   // the message has left its queue; it has not been requeued since
}

// NewComparison reads the state of the messages in a report that CheckReport has accepted. The
// session's commands must be applied.
func NewComparison(f *native.Resume, m *fsm.Machine, vhost string) *Comparison {
	c := &Comparison{report: f, claims: make([]claim, len(f.Deliveries))}
	byQueue := map[uint64][]*claim{}
	for i, d := range f.Deliveries {
		if queue, delivery, ok := ParseTicket(d.Ticket); ok {
			c.claims[i].KeptDelivery = delivery
			byQueue[queue] = append(byQueue[queue], &c.claims[i])
		}
	}
	for queue, claims := range byQueue {
		if q, exists := m.QueueByNumber(queue); exists && q.Vhost != vhost {
			continue
		}
		sequences := make([]uint64, len(claims))
		for i, claim := range claims {
			sequences[i] = claim.Sequence
		}
		for i, count := range m.DeliveryCounts(queue, sequences) {
			claims[i].queue = queue
			claims[i].gone, claims[i].current = count < 0, count == int64(claims[i].Requeues)
		}
	}
	return c
}

// Decide returns the response to the report. channels has every reported channel. Decide removes what
// the client keeps from them, and leaves what the client does not know of.
func (c *Comparison) Decide(channels map[uint32]Contents) *native.ResumeOK {
	f := c.report
	ok := &native.ResumeOK{Resumed: true, Consumers: make([]byte, len(f.Consumers)), Deliveries: make([]byte, len(f.Deliveries))}
	kept := make([]*dispatch.Consumer, len(f.Consumers)+1) // by native.HeldDelivery.Consumer
	for i, reported := range f.Consumers {
		consumers := channels[reported.Channel].Consumers
		if consumer := consumers[reported.ConsumerTag]; consumer != nil && consumer.Dispatcher.Queue().Name == reported.Queue {
			ok.Consumers[i], kept[i+1] = native.HeldKept, consumer
			delete(consumers, reported.ConsumerTag)
		}
	}
	for i, reported := range f.Deliveries {
		claim, consumer, deliveries := &c.claims[i], kept[reported.Consumer], channels[reported.Channel].Deliveries
		e, outstanding := deliveries[reported.DeliveryTag]
		outstanding = outstanding && e.Dispatcher.Queue().Number == claim.queue && e.Sequence == claim.Sequence
		// A transaction that the old connection has abandoned may have settled an outstanding delivery.
		valid := outstanding && (claim.current || e.Dispatcher.IsStream())
		switch {
		case valid && (reported.Consumer == 0 || consumer != nil):
			ok.Deliveries[i] = native.HeldKept
			delete(deliveries, reported.DeliveryTag)
		case claim.gone, !outstanding && consumer != nil && consumer.Reader != nil:
			ok.Deliveries[i] = native.HeldGone
		}
	}
	return ok
}
