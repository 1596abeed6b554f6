package fsm

import (
	"cmp"
	"iter"
	"slices"
	"strings"

	"github.com/warrenmq/warren/fsm/internal/base/ordered"
)

// Listing is a sorted list that builds only the rows that are read. Its objects are those that
// existed when it was made, and a row describes its object when it is read. A Listing holds no
// lock between two rows, and is safe for concurrent use.
type Listing[Row any] interface {
	// Len returns the number of rows.
	Len() int
	// Range yields the rows at some positions, where 0 <= from <= to <= Len(). to is exclusive.
	Range(from, to int) iter.Seq[Row]
}

// viewListing is the Listing of the objects in a view.
type viewListing[Object, Row any] struct {
	ordered.View[Object]
	describe func(*Object) Row
	machine  *Machine // set if describe needs its lock
}

// Range implements Listing. It takes the lock once for scanBatch rows.
func (l viewListing[Object, Row]) Range(from, to int) iter.Seq[Row] {
	return func(yield func(Row) bool) {
		rows := make([]Row, 0, min(to-from, scanBatch))
		for at := from; at < to; at += scanBatch {
			for _, row := range l.appendRows(rows, at, min(at+scanBatch, to)) {
				if !yield(row) {
					return
				}
			}
		}
	}
}

func (l viewListing[Object, Row]) appendRows(rows []Row, from, to int) []Row {
	if l.machine != nil {
		l.machine.mu.RLock()
		defer l.machine.mu.RUnlock()
	}
	for o := range l.View.Range(from, to) {
		rows = append(rows, l.describe(o))
	}
	return rows
}

func allRows[Row any](l Listing[Row]) []Row { return slices.Collect(l.Range(0, l.Len())) }

// readVhost returns what read finds in a vhost under the lock, or the zero value if there is none.
func readVhost[T any](m *Machine, number uint64, read func(*vhost) T) (found T) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if v := m.state.vhosts[number]; v != nil {
		return read(v)
	}
	return found
}

// NameFilter selects objects by name. It is called once for each object, without a lock. A nil
// NameFilter selects all objects at no cost.
type NameFilter func(name string) bool

func (m *Machine) queueView(number uint64, keep NameFilter) ordered.View[queue] {
	view := readVhost(m, number, func(v *vhost) ordered.View[queue] { return v.catalog.queues.View() })
	if keep == nil {
		return view
	}
	return view.Where(func(q *queue) bool { return keep(q.name) })
}

// ListQueues lists the queues of a vhost by name. A queue that is deleted before its row is read
// appears empty.
func (m *Machine) ListQueues(vhost uint64, keep NameFilter) Listing[QueueInfo] {
	return viewListing[queue, QueueInfo]{m.queueView(vhost, keep), func(q *queue) QueueInfo {
		if current := m.state.queues[q.number]; current != nil { // the state may have been replaced
			return current.info()
		}
		return q.declaration()
	}, m}
}

// ListExchanges lists the exchanges of a vhost by name.
func (m *Machine) ListExchanges(number uint64, keep NameFilter) Listing[ExchangeInfo] {
	view := readVhost(m, number, func(v *vhost) ordered.View[exchange] { return v.catalog.exchanges.View() })
	if keep != nil {
		view = view.Where(func(e *exchange) bool { return keep(e.name) })
	}
	return viewListing[exchange, ExchangeInfo]{view, (*exchange).info, m}
}

// ListDeclaredExchanges is ListExchanges without the default exchange and those named amq.*.
func (m *Machine) ListDeclaredExchanges(number uint64) Listing[ExchangeInfo] {
	view := readVhost(m, number, (*vhost).declaredExchanges)
	return viewListing[exchange, ExchangeInfo]{view, (*exchange).info, m}
}

func (v *vhost) declaredExchanges() ordered.View[exchange] {
	const builtIn, afterBuiltIn = "amq.", "amq/" // the names that begin with builtIn lie between them
	return v.catalog.exchanges.View(
		func(e *exchange) int { return outside(e.name == "", e.name >= builtIn) },
		func(e *exchange) int { return outside(e.name < afterBuiltIn, false) })
}

// outside returns the result of a probe for an element before or after those that it selects.
func outside(before, after bool) int {
	switch {
	case before:
		return -1
	case after:
		return 1
	}
	return 0
}

// ListImplicitBindings lists the default exchange's binding to each queue of a vhost, by name.
func (m *Machine) ListImplicitBindings(vhost uint64) Listing[BindingInfo] {
	return viewListing[queue, BindingInfo]{View: m.queueView(vhost, nil), describe: func(q *queue) BindingInfo {
		return BindingInfo{Vhost: q.vhost.name, Kind: ToQueue, Destination: q.name, Key: q.name}
	}}
}

func (m *Machine) bindingView(number uint64, probes ...ordered.Probe[binding]) ordered.View[binding] {
	return readVhost(m, number, func(v *vhost) ordered.View[binding] { return v.catalog.bindings.View(probes...) })
}

func bindingListing(view ordered.View[binding]) Listing[BindingInfo] {
	return viewListing[binding, BindingInfo]{View: view, describe: (*binding).info}
}

// ListBindings lists the bindings of a vhost by source, destination, kind, key and arguments. It
// omits those of the default exchange. keep is like a NameFilter.
func (m *Machine) ListBindings(vhost uint64, keep func(source, destination, key string) bool) Listing[BindingInfo] {
	view := m.bindingView(vhost)
	if keep != nil {
		view = view.Where(func(b *binding) bool {
			_, destination := b.target()
			return keep(b.source.name, destination, b.key)
		})
	}
	return bindingListing(view)
}

// ListBindingsFrom is ListBindings for one source.
func (m *Machine) ListBindingsFrom(vhost uint64, source string) Listing[BindingInfo] {
	return bindingListing(m.bindingView(vhost, func(b *binding) int { return strings.Compare(b.source.name, source) }))
}

// ListBindingsBetween is ListBindings for one source and destination. If key is not nil, it lists
// only the bindings with that key.
func (m *Machine) ListBindingsBetween(vhost uint64, source string, kind DestinationKind, destination string,
	key *string) Listing[BindingInfo] {
	return bindingListing(m.bindingView(vhost, func(b *binding) int {
		order := cmp.Or(strings.Compare(b.source.name, source), b.compareDestination(kind, destination))
		if order == 0 && key != nil {
			return strings.Compare(b.key, *key)
		}
		return order
	}))
}

// ListBindingsTo is ListBindings for one destination. It sorts them, without the lock.
func (m *Machine) ListBindingsTo(number uint64, kind DestinationKind, name string) Listing[BindingInfo] {
	list := readVhost(m, number, func(v *vhost) []*binding {
		if q := v.queues[name]; q != nil && kind == ToQueue {
			return slices.Clone(q.into)
		}
		if e := v.exchanges[name]; e != nil && kind == ToExchange {
			return slices.Clone(e.into)
		}
		return nil
	})
	slices.SortFunc(list, compareBindings)
	return bindingListing(ordered.ViewOf(list))
}

// VhostTotals counts what a vhost holds. Messages does not include Delayed.
type VhostTotals struct {
	Queues, Exchanges int
	Messages, Delayed uint64
	Retained          uint64 // the part of Messages that is in streams
}

// VhostTotals returns the totals of a vhost, without visiting its queues.
func (m *Machine) VhostTotals(number uint64) VhostTotals {
	return readVhost(m, number, func(v *vhost) VhostTotals {
		t := VhostTotals{len(v.queues), len(v.exchanges), v.catalog.messages, v.catalog.delayed, v.catalog.retained}
		for _, n := range v.delayedByExchange { // only filled below feature.ExchangeDelays
			t.Delayed += n
		}
		return t
	})
}

// DelayedBy returns one element of the result of Delayed.
func (m *Machine) DelayedBy(number uint64, exchange string) uint64 {
	return readVhost(m, number, func(v *vhost) uint64 {
		n := v.delayedByExchange[exchange]
		if q := v.delayQueues[v.exchanges[exchange]]; q != nil {
			n += q.messages.Len()
		}
		return n
	})
}

// VisitOverLength is like VisitQueues for the queues that hold more messages than their length
// limit, which applies only to ready ones.
func (m *Machine) VisitOverLength(number uint64, visit func(QueueInfo)) {
	scan(m, number, func(v *vhost) map[uint64]*queue { return v.catalog.overLength }, visit,
		func(q *queue) (QueueInfo, bool) { return q.info(), true })
}
