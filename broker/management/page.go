package management

import (
	"cmp"
	"slices"
)

// errSlowFilter ends a filter when its request has ended. A regular expression can take seconds for
// each row.
var errSlowFilter = unavailable("the filter did not finish in time; use a simpler one")

// listing describes a list to respond with. Rows are turned into objects only where the response or
// its order needs them, so that a page of a long list is cheap.
type listing[Row any] struct {
	// rows calls visit for each row. A row need only be valid during that call.
	rows func(visit func(*Row))
	// order is the default order, which also breaks ties. If it is nil, the order of rows is.
	order func(a, b *Row) int
	// name returns the field "name". It is nil if the items have none.
	name func(*Row) string
	// matches reports whether one of the fields that identify a row matches a search.
	matches func(*Row, matcher) bool
	// key, if set, returns a function that reads a field without building the item, or nil.
	key func(field string) func(*Row) sortKey
	// item returns the fields that are cheap to gather. complete, if set, adds the others.
	item     func(*Row) object
	complete func(*Row, object) error
}

// list responds with items, after applying the query's filters, sort order, columns and pagination.
// A search looks at the field "name" and at the fields in searched.
func (c *call) list(items []object, searched ...string) error {
	searched = append(searched, "name")
	return listing[object]{
		rows: rowsWhere(items, func(*object) bool { return true }),
		name: func(o *object) string { name, _ := (*o)["name"].(string); return name },
		matches: func(o *object, match matcher) bool {
			return slices.ContainsFunc(searched, func(field string) bool { return match.value((*o)[field]) })
		},
		item: func(o *object) object { return *o },
	}.respond(c)
}

// rowsWhere returns the listing.rows for the elements of rows that satisfy keep.
func rowsWhere[Row any](rows []Row, keep func(*Row) bool) func(func(*Row)) {
	return func(visit func(*Row)) {
		for i := range rows {
			if keep(&rows[i]) {
				visit(&rows[i])
			}
		}
	}
}

// listEntry is a row that may be part of the response.
type listEntry[Row any] struct {
	key       sortKey
	position  int // in listing.rows
	row       Row
	item      object // nil until it is needed
	completed bool
}

// respond sends the part of the list that the request's query asks for.
func (l listing[Row]) respond(c *call) error {
	q, err := parseListQuery(c.r.URL.Query())
	if err != nil {
		return err
	}
	if _, err := c.figures(); err != nil && l.complete != nil { // also if no item is completed
		return err
	}
	best := smallest[listEntry[Row]]{limit: q.end(), compare: l.comparison(&q)}
	setKey := l.keySetter(q.sort)
	var total, filtered int
	var e listEntry[Row] // declared once, because it escapes to the heap
	l.rows(func(row *Row) {
		if err == nil && (q.name != nil || q.search != nil) && c.ctx.Err() != nil {
			err = errSlowFilter
		}
		if total++; err != nil || !l.passes(&q, row) {
			return
		}
		filtered++
		e = listEntry[Row]{position: total, row: *row}
		err = setKey(&e)
		best.add(&e)
	})
	if err != nil {
		return err
	}
	entries := best.sorted()
	entries = entries[min(q.start(), len(entries)):]
	items := make([]object, len(entries))
	for i, e := range entries {
		if err := l.build(e, q.columns); err != nil {
			return err
		}
		items[i] = e.item
	}
	if items = columns(items, q.columns); q.page == 0 {
		return c.ok(items)
	}
	return c.ok(object{"total_count": total, "filtered_count": filtered, "item_count": len(items), "page": q.page,
		"page_size": q.pageSize, "page_count": max(1, (filtered+q.pageSize-1)/q.pageSize), "items": items})
}

// passes reports whether a row passes the query's filters.
func (l *listing[Row]) passes(q *listQuery, row *Row) bool {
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

// comparison returns the query's order. It has no ties, so that pages do not overlap.
func (l *listing[Row]) comparison(q *listQuery) func(a, b *listEntry[Row]) int {
	return func(a, b *listEntry[Row]) int {
		if q.reverse {
			a, b = b, a
		}
		order := a.key.compare(&b.key)
		if order == 0 && l.order != nil {
			order = l.order(&a.row, &b.row)
		}
		return cmp.Or(order, cmp.Compare(a.position, b.position))
	}
}

// keySetter returns a function that sets an entry's key to the value of a field, which may be "".
func (l *listing[Row]) keySetter(field string) func(*listEntry[Row]) error {
	var read func(*Row) sortKey
	switch {
	case field == "":
		read = func(*Row) sortKey { return sortKey{} }
	case field == "name" && l.name != nil:
		read = func(row *Row) sortKey { return textKey(l.name(row)) }
	case l.key != nil:
		read = l.key(field)
	}
	return func(e *listEntry[Row]) (err error) {
		if read != nil {
			e.key = read(&e.row)
		} else if err = l.build(e, field); err == nil {
			e.key = keyOf(fieldAt(e.item, field))
		}
		return err
	}
}

// build makes sure that an entry's item has the comma-separated fields, or all fields for "".
func (l *listing[Row]) build(e *listEntry[Row], fields string) error {
	if e.item == nil {
		e.item = l.item(&e.row)
	}
	if l.complete == nil || e.completed || fields != "" && hasFields(e.item, fields) {
		return nil
	}
	e.completed = true
	return l.complete(&e.row, e.item)
}
