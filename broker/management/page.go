package management

import (
	"cmp"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/warrenmq/warren/fsm"
)

const (
	defaultPageSize = 100 // items per page
	maxPageSize     = 500
	maxPattern      = 1024 // maximum length of a name filter, in bytes
)

// list responds with items, after applying the query's filter, sort order, columns and pagination.
func (c *call) list(items []object) error { return c.listLazily(items, nil) }

// listLazily is like list, for items that lack their costly fields. complete adds those in place.
// It is called only where the response or its order depends on them.
func (c *call) listLazily(items []object, complete func(object) error) error {
	q := c.r.URL.Query()
	page, err := parsePaging(q)
	if err != nil {
		return err
	}
	total := len(items)
	if page.filter != nil {
		items = slices.DeleteFunc(items, func(o object) bool {
			name, _ := o["name"].(string)
			return !page.filter(name)
		})
	}
	if field := q.Get("sort"); field != "" {
		if !haveFields(items, field) {
			if err := completeAll(items, complete); err != nil {
				return err
			}
			complete = nil
		}
		slices.SortStableFunc(items, func(a, b object) int { return compare(fieldAt(a, field), fieldAt(b, field)) })
		if queryFlag(q, "sort_reverse") {
			slices.Reverse(items)
		}
	}
	filtered := len(items)
	if page.number > 0 {
		from := min((page.number-1)*page.size, filtered)
		items = items[from:min(from+page.size, filtered)]
	}
	names := q.Get("columns")
	if names == "" || !haveFields(items, names) {
		if err := completeAll(items, complete); err != nil {
			return err
		}
	}
	if items = columns(items, names); page.number == 0 {
		return c.ok(items)
	}
	return c.ok(object{"total_count": total, "filtered_count": filtered, "item_count": len(items), "page": page.number,
		"page_size": page.size, "page_count": max(1, (filtered+page.size-1)/page.size), "items": items})
}

// haveFields reports whether all items have the top-level fields of the comma-separated names.
func haveFields(items []object, names string) bool {
	for name := range strings.SplitSeq(names, ",") {
		first, _, _ := strings.Cut(name, ".")
		if slices.ContainsFunc(items, func(o object) bool { _, ok := o[first]; return !ok }) {
			return false
		}
	}
	return true
}

func completeAll(items []object, complete func(object) error) error {
	for i := 0; complete != nil && i < len(items); i++ {
		if err := complete(items[i]); err != nil {
			return err
		}
	}
	return nil
}

// one responds with a single object, reduced to the requested columns.
func (c *call) one(o object) error {
	return c.ok(columns([]object{o}, c.r.URL.Query().Get("columns"))[0])
}

// paging holds a query's pagination parameters. number is 0 if no page was requested.
type paging struct {
	number, size int
	filter       func(name string) bool
}

func parsePaging(q url.Values) (p paging, err error) {
	if !q.Has("page") {
		return p, nil
	}
	if p.number, err = strconv.Atoi(q.Get("page")); err != nil || p.number < 1 || p.number > 1<<30 {
		return p, badRequest("page must be a positive integer, not %.40q", q.Get("page"))
	}
	p.size = defaultPageSize
	if text := q.Get("page_size"); text != "" {
		if p.size, err = strconv.Atoi(text); err != nil || p.size < 1 || p.size > maxPageSize {
			return p, badRequest("page_size must be an integer between 1 and %d, not %.40q", maxPageSize, text)
		}
	}
	name := q.Get("name")
	if len(name) > maxPattern {
		return p, badRequest("name must not exceed %d bytes", maxPattern)
	}
	if name != "" && queryFlag(q, "use_regex") {
		p.filter, err = nameMatcher(name)
	} else if name != "" {
		name = strings.ToLower(name)
		p.filter = func(n string) bool { return strings.Contains(strings.ToLower(n), name) }
	}
	return p, err
}

// nameMatcher compiles a case-insensitive regular expression. Only one that RE2 refuses, such as
// one with look-around, is subject to the stricter size limits of fsm.CompilePattern.
func nameMatcher(expression string) (func(string) bool, error) {
	if re, err := regexp.Compile("(?i)" + expression); err == nil {
		return re.MatchString, nil
	}
	pattern, err := fsm.CompilePattern("(?i)" + expression)
	if err != nil {
		return nil, badRequest("name is not a valid regular expression: %v", err)
	}
	return pattern.MatchString, nil
}

// columns reduces each object to the comma-separated fields in names, where dots select nested
// fields. An empty names keeps all fields.
func columns(items []object, names string) []object {
	out := make([]object, len(items)) // non-nil, so that an empty list encodes as []
	for i, o := range items {
		if out[i] = o; names != "" {
			out[i] = object{}
			for name := range strings.SplitSeq(names, ",") {
				copyField(out[i], o, strings.Split(name, "."))
			}
		}
	}
	return out
}

func copyField(to, from object, path []string) {
	v, ok := from[path[0]]
	if !ok {
		return
	}
	inner, nested := v.(object)
	if len(path) == 1 || !nested {
		to[path[0]] = v
		return
	}
	next, _ := to[path[0]].(object)
	if next == nil {
		next = object{}
		to[path[0]] = next
	}
	copyField(next, inner, path[1:])
}

// fieldAt returns the named field of an object. Dots in name select nested fields.
func fieldAt(o object, name string) any {
	for {
		first, rest, more := strings.Cut(name, ".")
		if !more {
			return o[first]
		}
		o, _ = o[first].(object)
		name = rest
	}
}

// compare orders strings, booleans and numbers. Values of other types compare as 0.
func compare(a, b any) int {
	switch a := a.(type) {
	case string:
		b, _ := b.(string)
		return cmp.Compare(a, b)
	case bool:
		b, _ := b.(bool)
		return cmp.Compare(toFloat(a), toFloat(b))
	}
	return cmp.Compare(toFloat(a), toFloat(b))
}

func toFloat(v any) float64 {
	switch v := v.(type) {
	case int:
		return float64(v)
	case int64:
		return float64(v)
	case uint16:
		return float64(v)
	case uint32:
		return float64(v)
	case uint64:
		return float64(v)
	case float64:
		return v
	case bool:
		if v {
			return 1
		}
	}
	return 0
}
