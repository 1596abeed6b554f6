package broker

import (
	"context"
	"slices"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/fsm"
)

// Inspection gives operators read access to all vhosts. It reflects everything that was confirmed
// to any client before Inspect returned. Safe for concurrent use.
type Inspection struct {
	leadership *leadership
	viewer     *auth.Principal
}

// Inspect verifies that this node is still the leader and returns an Inspection. It fails with
// NotLeader or NoLeader if this node is not serving.
func (b *Broker) Inspect(ctx context.Context) (*Inspection, error) {
	return b.InspectAs(ctx, auth.Embedded(""))
}

// InspectAs is Inspect for a client that has logged in. It fails with AccessRefused unless the user
// has a management tag.
func (b *Broker) InspectAs(ctx context.Context, id *auth.Identity) (*Inspection, error) {
	l := b.serving()
	if l == nil {
		return nil, b.refusal()
	}
	if err := l.verify(ctx); err != nil {
		return nil, err
	}
	viewer, err := b.Principal(id)
	if err != nil {
		return nil, err
	}
	if err := require(viewer, auth.Management); err != nil {
		return nil, err
	}
	return &Inspection{l, viewer}, nil
}

// Vhosts lists the vhosts, sorted by name.
func (i *Inspection) Vhosts() []fsm.VhostInfo { return i.leadership.broker.machine.Vhosts() }

// Vhost looks up a vhost by name.
func (i *Inspection) Vhost(name string) (fsm.VhostInfo, bool) {
	return i.leadership.broker.machine.Vhost(name)
}

// Exchanges lists the exchanges of a vhost, sorted by name.
func (i *Inspection) Exchanges(v fsm.VhostInfo) []fsm.ExchangeInfo {
	return i.leadership.broker.machine.Exchanges(v.Number)
}

// Exchange looks up an exchange by name.
func (i *Inspection) Exchange(v fsm.VhostInfo, name string) (fsm.ExchangeInfo, bool) {
	return i.leadership.broker.machine.Exchange(v.Number, name)
}

// Delayed returns the number of delayed messages in a vhost, by the exchange they were published
// to.
func (i *Inspection) Delayed(v fsm.VhostInfo) map[string]uint64 {
	return i.leadership.broker.machine.Delayed(v.Number)
}

// Queues lists the queues of a vhost, sorted by name.
func (i *Inspection) Queues(v fsm.VhostInfo) []QueueRow {
	list := i.leadership.broker.machine.Queues(v.Number)
	rows := make([]QueueRow, len(list))
	for n, q := range list {
		rows[n] = i.leadership.queueRow(q)
	}
	return rows
}

// Queue looks up a queue by name.
func (i *Inspection) Queue(v fsm.VhostInfo, name string) (QueueRow, bool) {
	q, ok := i.leadership.broker.machine.Queue(v.Number, name)
	return i.leadership.queueRow(q), ok
}

// Bindings lists the bindings of a vhost, sorted by source, destination and key. It omits those of
// the default exchange.
func (i *Inspection) Bindings(v fsm.VhostInfo) []fsm.BindingInfo {
	return i.leadership.broker.machine.Bindings(v.Number)
}

// Owner returns the Client.Label of the connection that owns an exclusive queue, or "" if that
// connection is gone.
func (i *Inspection) Owner(q fsm.QueueInfo) string {
	l := i.leadership
	l.mu.Lock()
	defer l.mu.Unlock()
	if s := l.sessions[q.Owner.Number]; s != nil && s.ID == q.Owner {
		return s.Client.Label()
	}
	return ""
}

// Operate opens a session for an operator's requests. The session does not count as a connection:
// it is not listed, and CloseSession cannot end it. vhost may be "" for requests that need none.
// The caller should close the session promptly.
func (b *Broker) Operate(client Client, vhost string) (*Session, error) {
	return b.OperateAs(auth.Embedded(client.User), client, vhost)
}

// OperateAs is Operate for a client that has logged in. The session enforces the user's permissions.
func (b *Broker) OperateAs(id *auth.Identity, client Client, vhost string) (*Session, error) {
	return b.open(id, client, vhost, discardReceiver{}, operatorSession)
}

// discardReceiver is the Receiver of operator sessions. It accepts no deliveries.
type discardReceiver struct{}

func (discardReceiver) Deliver(Delivery)       {}
func (discardReceiver) Writable() bool         { return false }
func (discardReceiver) Full() bool             { return false }
func (discardReceiver) Cancelled(Cancellation) {}

// The Session methods that list objects return them sorted, restricted to names that contain the
// filter and that the user may see. They first wait until the state reflects everything confirmed to any client.

// Vhosts lists the vhosts whose name contains filter.
func (s *Session) Vhosts(ctx context.Context, filter string) ([]fsm.VhostInfo, error) {
	if err := s.readBarrier(ctx); err != nil {
		return nil, err
	}
	list := s.leadership.broker.machine.Vhosts()
	return slices.DeleteFunc(list, func(v fsm.VhostInfo) bool {
		return !contains(v.Name, filter) || !s.access().SeesVhost(v)
	}), nil
}

// QueuesOf returns the queues of any vhost with their message counts, for computing totals.
func (s *Session) QueuesOf(vhost fsm.VhostInfo) []fsm.QueueInfo {
	queues, viewer := s.leadership.broker.machine.Queues(vhost.Number), s.access().Principal
	if viewer.Is(auth.Monitoring) {
		return queues
	}
	there := viewer.Access(vhost)
	return slices.DeleteFunc(queues, func(q fsm.QueueInfo) bool { return !there.Sees(q.Name) })
}

// Exchanges lists the exchanges in the session's vhost whose name contains filter.
func (s *Session) Exchanges(ctx context.Context, filter string) ([]fsm.ExchangeInfo, error) {
	if err := s.readBarrier(ctx); err != nil {
		return nil, err
	}
	list := s.leadership.broker.machine.Exchanges(s.Vhost.Number)
	return slices.DeleteFunc(list, func(e fsm.ExchangeInfo) bool {
		return !contains(e.Name, filter) || !s.access().Sees(auth.ExchangeName(e.Name))
	}), nil
}

// QueueRow describes a queue, including the figures that only the leader knows. Held is the number
// of unacknowledged messages.
type QueueRow struct {
	fsm.QueueInfo
	Held      uint64
	Consumers int
}

// Queues lists the queues in the session's vhost whose name contains filter.
func (s *Session) Queues(ctx context.Context, filter string) ([]QueueRow, error) {
	if err := s.readBarrier(ctx); err != nil {
		return nil, err
	}
	var rows []QueueRow
	for _, q := range s.leadership.broker.machine.Queues(s.Vhost.Number) {
		if contains(q.Name, filter) && s.access().Sees(q.Name) {
			rows = append(rows, s.leadership.queueRow(q))
		}
	}
	return rows, nil
}

func (l *leadership) queueRow(q fsm.QueueInfo) QueueRow {
	row := QueueRow{QueueInfo: q}
	if d := l.existingDispatcher(q.Number); d != nil {
		row.Held, row.Consumers = d.Counts()
		row.Held = l.reportedUnacked(q, row.Held)
	}
	return row
}

// Bindings lists the bindings of the session's vhost whose source, destination or key contains the
// filter.
func (s *Session) Bindings(ctx context.Context, filter string) ([]fsm.BindingInfo, error) {
	if err := s.readBarrier(ctx); err != nil {
		return nil, err
	}
	list := s.leadership.broker.machine.Bindings(s.Vhost.Number)
	return slices.DeleteFunc(list, func(b fsm.BindingInfo) bool {
		return !contains(b.Source, filter) && !contains(b.Destination, filter) && !contains(b.Key, filter) ||
			!s.access().Sees(auth.ExchangeName(b.Source)) || !s.access().Sees(b.Destination)
	}), nil
}

// reportedUnacked returns how many messages of q to report as unacknowledged, given how many were
// delivered. Messages that are claimed (reserved for a consumer) but not delivered yet are reported
// as ready, as long as the ready count stays within the queue's length limit.
func (l *leadership) reportedUnacked(q fsm.QueueInfo, delivered uint64) uint64 {
	if q.Claimed <= delivered {
		return delivered
	}
	limit := l.broker.machine.Occupancy(q.Number).MaxLength
	if limit < 0 || q.Messages <= uint64(limit) {
		return delivered
	}
	return max(delivered, min(q.Claimed, q.Messages-uint64(limit)))
}
