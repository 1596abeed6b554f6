package broker

import (
	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/format/convert"
	"github.com/warrenmq/warren/broker/internal/limit/waits"
	"github.com/warrenmq/warren/broker/internal/stats/listing"
	"github.com/warrenmq/warren/fsm"
)

// BodyReader returns a function that reads the body of a delivery again, so that a Receiver need not
// retain it. found is false once the message has left its queue. Deliver may call BodyReader.
func (s *Session) BodyReader(d Delivery) func() (body []byte, found bool, err error) {
	queue, sequence := d.queue, d.Message.Sequence
	return func() ([]byte, bool, error) {
		m, found, err := s.machine.Get(queue, sequence)
		convert.Expand(&m, "")
		return m.Body, found, err
	}
}

// BodyPool bounds the memory of bodies that are held in one piece. It never blocks.
type BodyPool interface {
	// TryLend charges a body to a vhost if it is the waiter's turn. A waiter keeps its place by asking
	// again. evict, which may be nil and must not block, asks for the memory back for another vhost.
	TryLend(waiter uint64, vhost string, bytes int64, evict func(reason string)) (release func(), ok bool)
	// Contended reports whether a waiter needs the memory that a body of this size uses.
	Contended(bytes int64) bool
}

// DeliveryPool returns the pool for deliveries above fsm.MaxInlineBody. Its waiters are the numbers of
// queues and vhosts.
func (b *Broker) DeliveryPool() BodyPool { return b.outgoing.Large }

// Throttled reports whether a publish waits for a rate limit, or for its turn to be uploaded.
func (s *Session) Throttled() bool {
	return s.waits.IsWaiting(waits.RateLimit) || s.waits.IsWaiting(waits.LargeMessages)
}

// showsConsumersTo reports whether a user may see the session's consumers. Those of a shovel are
// visible to all who manage the vhost whose messages it takes.
func (s *Session) showsConsumersTo(viewer *auth.Principal) bool {
	return viewer.SeesConnectionsOf(s.Client.User) ||
		s.Client.protocol().ShowsConsumers() && viewer.SeesContents(s.Vhost)
}

// listConsumers lists visible consumers, without the login of another user's shovel.
func (i *Inspection) listConsumers(list []*consumer) fsm.Listing[ConsumerRow] {
	return listing.Map(listConsumers(list), func(row ConsumerRow) ConsumerRow {
		if !i.seesClient(&row.Client) {
			row.Client.User = "(shovel)"
		}
		return row
	})
}
