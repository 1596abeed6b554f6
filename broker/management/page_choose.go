package management

import (
	"cmp"
	"context"

	"github.com/warrenmq/warren/broker/internal/stats/listing"
	"github.com/warrenmq/warren/fsm"
)

// errSlowFilter ends a filter when its request has ended. A regular expression can take seconds for
// each row.
var errSlowFilter = unavailable("the filter did not finish in time; use a simpler one")

// maxKeptRows is the length up to which a sorted list shows the very values by which it was sorted.
// A longer one keeps only keys and positions, and reads its rows again for the response.
const maxKeptRows = 1000

// choose returns the entries of the response, and the number of rows that pass the query's filters.
// all is the concatenation of the parts.
func (l *listResponse[Row]) choose(ctx context.Context, q *listQuery,
	all fsm.Listing[Row]) (entries fsm.Listing[*listEntry[Row]], filtered int, err error) {
	switch {
	case l.isSortedBy(q.sort):
		return l.chooseInOrder(ctx, q, all)
	case q.sort == l.sortedBy && !q.filters():
		entries, _, err = l.chooseSorted(ctx, q, l.leadingRows(q))
		return entries, all.Len(), err
	}
	return l.chooseSorted(ctx, q, all)
}

// isSortedBy reports whether sorting by a field, which may be "", gives the default order.
func (l *listResponse[Row]) isSortedBy(field string) bool {
	return field == "" || l.sortedBy != "" && (field == "vhost" || field == l.sortedBy && len(l.parts) <= 1)
}

// leadingRows returns those rows of each part that can reach the page if sortedBy is the order.
func (l *listResponse[Row]) leadingRows(q *listQuery) fsm.Listing[Row] {
	leading := make([]fsm.Listing[Row], len(l.parts))
	for i, part := range l.parts {
		if q.reverse {
			leading[i] = listing.Slice(part, part.Len()-q.end(), part.Len())
		} else {
			leading[i] = listing.Slice(part, 0, q.end())
		}
	}
	return listing.Concat(leading...)
}

func entriesOf[Row any](rows fsm.Listing[Row]) fsm.Listing[*listEntry[Row]] {
	return listing.Map(rows, func(row Row) *listEntry[Row] { return &listEntry[Row]{row: row} })
}

// chooseInOrder is choose for the default order or its reverse. Without a filter, it reads no row.
func (l *listResponse[Row]) chooseInOrder(ctx context.Context, q *listQuery,
	rows fsm.Listing[Row]) (_ fsm.Listing[*listEntry[Row]], filtered int, err error) {
	if q.reverse {
		rows = listing.Reverse(rows)
	}
	if !q.filters() {
		return entriesOf(listing.Slice(rows, q.start(), q.end())), rows.Len(), nil
	}
	var positions []int
	err = l.visitPassing(ctx, q, rows, func(position int, _ *listEntry[Row]) error {
		filtered++
		if q.start() < filtered && filtered <= q.end() {
			positions = append(positions, position)
		}
		return nil
	})
	return entriesOf(listing.Pick(rows, positions)), filtered, err
}

// rankedRow is a row's place in a sort.
type rankedRow[Row any] struct {
	key      sortKey
	position int             // breaks ties, so that pages do not overlap
	entry    *listEntry[Row] // nil beyond maxKeptRows
}

// chooseSorted is choose for any other order.
func (l *listResponse[Row]) chooseSorted(ctx context.Context, q *listQuery,
	rows fsm.Listing[Row]) (_ fsm.Listing[*listEntry[Row]], filtered int, err error) {
	best := listing.Smallest[rankedRow[Row]]{Limit: q.end(), Compare: func(a, b *rankedRow[Row]) int {
		if q.reverse {
			a, b = b, a
		}
		return cmp.Or(a.key.compare(&b.key), cmp.Compare(a.position, b.position))
	}}
	keep, readKey := min(q.end(), rows.Len()) <= maxKeptRows, l.keyReader(q.sort)
	var r rankedRow[Row] // declared once, because it escapes to the heap
	err = l.visitPassing(ctx, q, rows, func(position int, e *listEntry[Row]) (err error) {
		filtered++
		r.position = position
		r.key, err = readKey(e)
		if added := best.Add(&r); added != nil && keep {
			added.entry = new(*e)
		}
		return err
	})
	var entries []*listEntry[Row]
	var positions []int
	sorted := best.Sorted()
	for _, r := range sorted[min(q.start(), len(sorted)):] {
		if keep {
			entries = append(entries, r.entry)
		} else {
			positions = append(positions, r.position)
		}
	}
	if keep {
		return listing.Of(entries), filtered, err
	}
	return entriesOf(listing.Pick(rows, positions)), filtered, err
}

// visitPassing calls visit for each row that passes the query's filters. The entry is valid only
// during the call.
func (l *listResponse[Row]) visitPassing(ctx context.Context, q *listQuery, rows fsm.Listing[Row],
	visit func(position int, e *listEntry[Row]) error) error {
	var e listEntry[Row] // declared once, because it escapes to the heap
	position := -1
	for row := range listing.All(rows) {
		if q.filters() && ctx.Err() != nil {
			return errSlowFilter
		}
		position++
		if e = (listEntry[Row]{row: row}); !l.passes(q, &e.row) {
			continue
		}
		if err := visit(position, &e); err != nil {
			return err
		}
	}
	return nil
}

// passes reports whether a row passes the query's filters.
func (l *listResponse[Row]) passes(q *listQuery, row *Row) bool {
	if q.name != nil {
		name := ""
		if l.name != nil {
			name = l.name(row)
		}
		if !q.name(name) {
			return false
		}
	}
	return q.search == nil || l.matches(row, q.search)
}

// keyReader returns a function that reads a field of an entry, if possible without building its
// item.
func (l *listResponse[Row]) keyReader(field string) func(*listEntry[Row]) (sortKey, error) {
	var read func(*Row) sortKey
	switch {
	case field == "name" && l.name != nil:
		read = func(row *Row) sortKey { return textKey(l.name(row)) }
	case l.key != nil:
		read = l.key(field)
	}
	return func(e *listEntry[Row]) (sortKey, error) {
		if read != nil {
			return read(&e.row), nil
		}
		err := l.build(e, field)
		return keyOf(fieldAt(e.item, field)), err
	}
}
