package fsm

import (
	"bytes"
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
	if v := stateOf(m).vhosts[number]; v != nil {
		return read(v)
	}
	return found
}

// NameFilter selects objects by name. It is called once for each object, without a lock. A nil
// NameFilter selects all objects at no cost.
type NameFilter func(name string) bool

func viewQueues(m *Machine, number uint64, keep NameFilter) ordered.View[queue] {
	view := readVhost(m, number, func(v *vhost) ordered.View[queue] { return v.catalog.queues.View() })
	if keep == nil {
		return view
	}
	return view.Where(func(q *queue) bool { return keep(q.name) })
}

// ListQueues lists the queues of a vhost by name. A queue that is deleted before its row is read
// appears empty.
func (m *Machine) ListQueues(vhost uint64, keep NameFilter) Listing[QueueInfo] {
	return viewListing[queue, QueueInfo]{viewQueues(m, vhost, keep), func(q *queue) QueueInfo {
		if current := stateOf(m).queues[q.number]; current != nil { // the state may have been replaced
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
//
//go:noinline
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
	return viewListing[queue, BindingInfo]{View: viewQueues(m, vhost, nil), describe: func(q *queue) BindingInfo {
		return BindingInfo{Vhost: q.vhost.name, Kind: ToQueue, Destination: q.name, Key: q.name}
	}}
}

func viewBindings(m *Machine, number uint64, probes ...ordered.Probe[binding]) ordered.View[binding] {
	return readVhost(m, number, func(v *vhost) ordered.View[binding] { return v.catalog.bindings.View(probes...) })
}

func bindingListing(view ordered.View[binding]) Listing[BindingInfo] {
	return viewListing[binding, BindingInfo]{View: view, describe: (*binding).info}
}

// ListBindings lists the bindings of a vhost by source, destination, kind, key and arguments. It
// omits those of the default exchange. keep is like a NameFilter.
func (m *Machine) ListBindings(vhost uint64, keep func(source, destination, key string) bool) Listing[BindingInfo] {
	view := viewBindings(m, vhost)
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
	return bindingListing(viewBindings(m, vhost, func(b *binding) int { return strings.Compare(b.source.name, source) }))
}

// ListBindingsBetween is ListBindings for one source and destination. If key is not nil, it lists
// only the bindings with that key.
func (m *Machine) ListBindingsBetween(vhost uint64, source string, kind DestinationKind, destination string,
	key *string) Listing[BindingInfo] {
	return bindingListing(viewBindings(m, vhost, func(b *binding) int {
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
//
//go:noinline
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
//
//go:noinline
func (m *Machine) DelayedBy(number uint64, exchange string) uint64 {
	return readVhost(m, number, func(v *vhost) uint64 {
		n := v.delayedByExchange[exchange] + v.scheduled[exchange].total()
		if q := v.delayQueues[v.exchanges[exchange]]; q != nil {
			n += q.messages.Len()
		}
		return n
	})
}

// ScheduledThrough returns the part of DelayedBy that queues keep, and that outlives the exchange.
//
//go:noinline
func (m *Machine) ScheduledThrough(number uint64, exchange string) uint64 {
	return readVhost(m, number, func(v *vhost) uint64 { return v.scheduled[exchange].total() })
}

// VisitOverLength is like VisitQueues for the queues that hold more messages than their length
// limit, which applies only to ready ones.
func (m *Machine) VisitOverLength(number uint64, visit func(QueueInfo)) {
	scan(m, number, func(v *vhost) map[uint64]*queue { return v.catalog.overLength }, visit,
		func(q *queue) (QueueInfo, bool) { return q.info(), true })
}

// VisitQueues calls visit for each queue of a vhost, in no particular order. Like ScanQueues, it
// locks the state only for a few queues at a time, and never during visit.
func (m *Machine) VisitQueues(number uint64, visit func(QueueInfo)) {
	scan(m, number, func(v *vhost) map[string]*queue { return v.queues }, visit,
		func(q *queue) (QueueInfo, bool) { return q.info(), true })
}

// VisitQueueNames is like VisitQueues for the names alone.
func (m *Machine) VisitQueueNames(number uint64, visit func(string)) {
	scan(m, number, func(v *vhost) map[string]*queue { return v.queues }, visit,
		func(q *queue) (string, bool) { return q.name, true })
}

// VisitBindings is like VisitQueues for bindings. It omits those of the default exchange.
func (m *Machine) VisitBindings(number uint64, visit func(BindingInfo)) {
	scan(m, number, func(v *vhost) map[bindingKey]*binding { return v.bindings }, visit,
		func(b *binding) (BindingInfo, bool) { return b.info(), true })
}

// ObjectCounts returns the number of queues and exchanges in a vhost.
func (m *Machine) ObjectCounts(vhost uint64) (queues, exchanges int) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if v := stateOf(m).vhosts[vhost]; v != nil {
		return len(v.queues), len(v.exchanges)
	}
	return 0, 0
}

// QueueCreated returns QueueUsage.Created alone.
func (m *Machine) QueueCreated(number uint64) int64 {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if q := stateOf(m).queues[number]; q != nil {
		return q.created
	}
	return 0
}

// catalog holds the objects of a vhost in the order in which they are listed, and its totals. It is
// derived state that only readers use. The zero value is empty.
type catalog struct {
	queues    ordered.List[queue]    // by name, without delay queues
	exchanges ordered.List[exchange] // by name
	bindings  ordered.List[binding]  // see compareBindings

	federation uint64 // see Machine.FederationVersion

	messages uint64
	retained uint64 // the part of messages that is in streams
	delayed  uint64 // without those that vhost.delayedByExchange counts
	// overLength holds the queues that have more messages than their length limit, which claimed
	// messages do not count towards.
	overLength map[uint64]*queue
}

func (c *catalog) addQueue(q *queue)    { c.queues.Insert(q, q.order) }
func (c *catalog) removeQueue(q *queue) { c.queues.Remove(q, q.order) }

func (c *catalog) addExchange(e *exchange) { c.exchanges.Insert(e, e.order) }

// removeExchange also removes the bindings that have e as their source.
func (c *catalog) removeExchange(e *exchange) {
	c.exchanges.Remove(e, e.order)
	c.bindings.RemoveAll(func(b *binding) int { return e.order(b.source) })
}

func (c *catalog) addBinding(b *binding) { c.bindings.Insert(b, b.order) }

func (c *catalog) removeBinding(b *binding) {
	if !b.source.gone {
		c.bindings.Remove(b, b.order)
	}
}

// count changes q's contribution to the totals from q.counted to messages.
func (c *catalog) count(q *queue, messages uint64) {
	if q.isDelayQueue() {
		if len(q.arguments) > 0 { // not the shared one
			c.delayed += messages - q.counted
		}
		return
	}
	c.messages += messages - q.counted
	if q.stream != nil {
		c.retained += messages - q.counted
	}
	if limit := q.rules.Length; limit >= 0 && messages > uint64(limit) {
		if c.overLength == nil {
			c.overLength = make(map[uint64]*queue)
		}
		c.overLength[q.number] = q
	} else if len(c.overLength) > 0 {
		delete(c.overLength, q.number)
	}
}

// The order methods are probes that select their receiver.

func (q *queue) order(other *queue) int       { return strings.Compare(other.name, q.name) }
func (e *exchange) order(other *exchange) int { return strings.Compare(other.name, e.name) }
func (b *binding) order(other *binding) int   { return compareBindings(other, b) }

// compareBindings orders bindings by source, destination, kind of destination, key and arguments.
// It reads only immutable fields, and no more of them than it must.
func compareBindings(a, b *binding) int {
	if a.source != b.source {
		return cmp.Or(strings.Compare(a.source.name, b.source.name), cmp.Compare(a.source.number, b.source.number))
	}
	if a.queue != b.queue || a.exchange != b.exchange {
		if order := a.compareDestination(b.target()); order != 0 {
			return order
		}
		return cmp.Compare(a.destination(), b.destination())
	}
	if order := strings.Compare(a.key, b.key); order != 0 {
		return order
	}
	return bytes.Compare(a.arguments, b.arguments)
}

// target returns the kind and the name of b's destination.
func (b *binding) target() (DestinationKind, string) {
	if b.queue != nil {
		return ToQueue, b.queue.name
	}
	return ToExchange, b.exchange.name
}

func (b *binding) compareDestination(kind DestinationKind, name string) int {
	ownKind, ownName := b.target()
	return cmp.Or(strings.Compare(ownName, name), cmp.Compare(ownKind, kind))
}
