package broker

import (
	"context"
	"slices"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/fsm"
)

// The Session methods that list objects return them sorted, restricted to names that contain the
// filter and that the user may see. They first wait until the state reflects everything
// confirmed to any client.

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
