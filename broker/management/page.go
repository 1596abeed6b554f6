package management

import (
	"slices"

	"github.com/warrenmq/warren/broker/internal/stats/listing"
	"github.com/warrenmq/warren/fsm"
)

// listResponse describes a list to respond with. It reads only the rows that the response or its
// order needs, and turns even fewer into objects, so that a page of a long list is cheap.
type listResponse[Row any] struct {
	// parts holds the rows in the default order, which also breaks ties.
	parts []fsm.Listing[Row]
	// sortedBy, if set, says that each part holds one vhost's rows, sorted by this field.
	sortedBy string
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

// onePart returns the listResponse.parts for a single list.
func onePart[Row any](rows fsm.Listing[Row]) []fsm.Listing[Row] { return []fsm.Listing[Row]{rows} }

// perVhost returns the listResponse.parts for the lists of some vhosts, without empty ones.
func perVhost[Row any](vhosts []fsm.VhostInfo, list func(fsm.VhostInfo) fsm.Listing[Row]) (parts []fsm.Listing[Row]) {
	for _, v := range vhosts {
		if rows := list(v); rows.Len() > 0 {
			parts = append(parts, rows)
		}
	}
	return parts
}

// list responds with items, after applying the query's filters, sort order, columns and pagination.
// A search looks at the field "name" and at the fields in searched.
func (c *call) list(items []object, searched ...string) error {
	return objectList(items, func(o *object) object { return *o }, searched...).respond(c)
}

// objectList is like call.list for rows from which item builds the objects.
func objectList[Row any](rows []Row, item func(*Row) object, searched ...string) listResponse[Row] {
	searched = append(searched, "name")
	return listResponse[Row]{
		parts: onePart(listing.Of(rows)),
		name:  func(r *Row) string { name, _ := item(r)["name"].(string); return name },
		matches: func(r *Row, match matcher) bool {
			o := item(r)
			return slices.ContainsFunc(searched, func(field string) bool { return match.value(o[field]) })
		},
		item: item,
	}
}

// listEntry is a row that may be part of the response.
type listEntry[Row any] struct {
	row       Row
	item      object // nil until it is needed
	completed bool
}

// respond sends the part of the list that the request's query asks for.
func (l listResponse[Row]) respond(c *call) error {
	q, err := parseListQuery(c.r.URL.Query())
	if err != nil {
		return err
	}
	if _, err := c.figures(); err != nil && l.complete != nil { // also if no item is completed
		return err
	}
	all := listing.Concat(l.parts...)
	if all.Len() >= longList && c.identity != nil {
		c.turn = listTurn{turns: c.lists, user: c.identity.Name}
		defer c.turn.release()
	}
	if err := c.turn.take(c.ctx); err != nil {
		return err
	}
	entries, filtered, err := l.choose(c.ctx, &q, all)
	if err != nil {
		return err
	}
	each := func(use func(object) error) error {
		defer c.turn.release()
		for e := range listing.All(entries) {
			if err := c.turn.take(c.ctx); err != nil {
				return err
			}
			if err := l.build(e, q.columns); err != nil {
				return err
			}
			if c.inspection != nil {
				if err := c.inspection.Err(); err != nil {
					return err
				}
			}
			if err := use(columnsOf(e.item, q.columns)); err != nil {
				return err
			}
		}
		return nil
	}
	if q.page == 0 {
		return c.streamItems(each)
	}
	items := make([]object, 0, entries.Len())
	if err := each(func(o object) error { items = append(items, o); return nil }); err != nil {
		return err
	}
	return c.ok(object{"total_count": all.Len(), "filtered_count": filtered, "item_count": len(items), "page": q.page,
		"page_size": q.pageSize, "page_count": max(1, (filtered+q.pageSize-1)/q.pageSize), "items": items})
}

// build makes sure that an entry's item has the comma-separated fields, or all fields for "".
func (l *listResponse[Row]) build(e *listEntry[Row], fields string) error {
	if e.item == nil {
		e.item = l.item(&e.row)
	}
	if l.complete == nil || e.completed || fields != "" && hasFields(e.item, fields) {
		return nil
	}
	e.completed = true
	return l.complete(&e.row, e.item)
}
