package management

import (
	"net/url"
	"strings"
)

// one responds with a single object, reduced to the requested columns.
func (c *call) one(o object) error {
	return c.ok(columnsOf(o, c.r.URL.Query().Get("columns")))
}

// needsField reports whether a query may show, or sort by, the field with the given name.
func needsField(query url.Values, name string) bool {
	columns := query.Get("columns")
	return columns == "" || strings.Contains(columns, name) || strings.Contains(query.Get("sort"), name)
}

// hasFields reports whether o has the top-level fields of the comma-separated names.
func hasFields(o object, names string) bool {
	for name := range strings.SplitSeq(names, ",") {
		first, _, _ := strings.Cut(name, ".")
		if _, ok := o[first]; !ok {
			return false
		}
	}
	return true
}

// columnsOf reduces an object to the comma-separated fields in names, where dots select nested
// fields. An empty names keeps all fields.
func columnsOf(o object, names string) object {
	if names == "" {
		return o
	}
	reduced := object{}
	for name := range strings.SplitSeq(names, ",") {
		copyField(reduced, o, strings.Split(name, "."))
	}
	return reduced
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
