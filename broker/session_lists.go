package broker

import (
	"context"
	"slices"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/auth/permit"
	"github.com/warrenmq/warren/broker/internal/stats/listing"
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
	if err := permit.AskAllVhosts(ctx, s.permit.Access().Principal); err != nil {
		return nil, err
	}
	list := s.machine.Vhosts()
	return slices.DeleteFunc(list, func(v fsm.VhostInfo) bool {
		return !contains(v.Name, filter) || !s.permit.Access().SeesVhost(v)
	}), nil
}

// WatchAccess returns a function that must approve each further use of a list that is made after
// this call. It waits like the methods that list objects, and reports whether the user's
// permissions are still the same.
func (s *Session) WatchAccess() func(context.Context) (same bool, err error) {
	before := s.permit.Access()
	return func(ctx context.Context) (bool, error) {
		err := s.readBarrier(ctx)
		return s.permit.Access() == before, err
	}
}

// QueuesOf returns the queues of any vhost with their message counts.
func (s *Session) QueuesOf(vhost fsm.VhostInfo) []fsm.QueueInfo {
	return listing.Collect(s.machine.ListQueues(vhost.Number, s.countedQueues(vhost)))
}

// QueueTotals returns the number of QueuesOf a vhost, and of their messages. It visits the queues
// only if the user's permissions decide which of them count.
func (s *Session) QueueTotals(vhost fsm.VhostInfo) (queues, messages uint64) {
	keep := s.countedQueues(vhost)
	if keep == nil {
		t := s.machine.VhostTotals(vhost.Number)
		return uint64(t.Queues), t.Messages
	}
	for q := range listing.All(s.machine.ListQueues(vhost.Number, keep)) {
		queues, messages = queues+1, messages+q.Messages
	}
	return queues, messages
}

func (s *Session) countedQueues(vhost fsm.VhostInfo) fsm.NameFilter {
	viewer := s.permit.Access().Principal
	if viewer.Is(auth.Monitoring) || viewer.SeesContents(vhost) {
		return nil
	}
	return viewer.Access(vhost).Sees
}

// listsAll reports whether a list of the vhost's objects leaves nothing out.
func (s *Session) listsAll(viewer *auth.Access, filter string) bool {
	return filter == "" && viewer.SeesContents(s.Vhost)
}

// nameFilter selects the queues or exchanges that a list includes.
func (s *Session) nameFilter(filter string) fsm.NameFilter {
	viewer := s.permit.Access()
	if s.listsAll(viewer, filter) {
		return nil
	}
	return func(name string) bool { return contains(name, filter) && viewer.Sees(auth.ExchangeName(name)) }
}

func collect[Row any](list fsm.Listing[Row], err error) ([]Row, error) {
	if err != nil {
		return nil, err
	}
	return listing.Collect(list), nil
}

// Exchanges lists the exchanges in the session's vhost whose name contains filter.
func (s *Session) Exchanges(ctx context.Context, filter string) ([]fsm.ExchangeInfo, error) {
	return collect(s.ListExchanges(ctx, filter))
}

// ListExchanges is like Exchanges, but builds only the rows that are read.
func (s *Session) ListExchanges(ctx context.Context, filter string) (fsm.Listing[fsm.ExchangeInfo], error) {
	if err := s.readBarrier(ctx); err != nil {
		return nil, err
	}
	return s.machine.ListExchanges(s.Vhost.Number, s.nameFilter(filter)), nil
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
	return collect(s.ListQueues(ctx, filter))
}

// ListQueues is like Queues, but builds only the rows that are read.
func (s *Session) ListQueues(ctx context.Context, filter string) (fsm.Listing[QueueRow], error) {
	if err := s.readBarrier(ctx); err != nil {
		return nil, err
	}
	return listing.Map(s.machine.ListQueues(s.Vhost.Number, s.nameFilter(filter)), s.leadership.queueRow), nil
}

func (l *leadership) queueRow(q fsm.QueueInfo) QueueRow {
	row := QueueRow{QueueInfo: q}
	if d := l.existingDispatcher(q.Number); d != nil {
		row.Held, row.Consumers = d.Counts()
		row.Held = l.queues.ReportedUnacked(q, row.Held)
	}
	return row
}

// Bindings lists the bindings of the session's vhost whose source, destination or key contains the
// filter.
func (s *Session) Bindings(ctx context.Context, filter string) ([]fsm.BindingInfo, error) {
	return collect(s.ListBindings(ctx, filter))
}

// ListBindings is like Bindings, but builds only the rows that are read.
func (s *Session) ListBindings(ctx context.Context, filter string) (fsm.Listing[fsm.BindingInfo], error) {
	if err := s.readBarrier(ctx); err != nil {
		return nil, err
	}
	viewer := s.permit.Access()
	if s.listsAll(viewer, filter) {
		return s.machine.ListBindings(s.Vhost.Number, nil), nil
	}
	return s.machine.ListBindings(s.Vhost.Number, func(source, destination, key string) bool {
		return (contains(source, filter) || contains(destination, filter) || contains(key, filter)) &&
			viewer.Sees(auth.ExchangeName(source)) && viewer.Sees(destination)
	}), nil
}

// State returns the state machine for reading, once it reflects the session's earlier requests and
// everything confirmed to any client. It checks no permission.
func (s *Session) State(ctx context.Context) (*fsm.Machine, error) {
	return s.machine, s.readBarrier(ctx)
}
