package fsm

import (
	"slices"
	"strings"
)

// criteria holds the conditions of a binding on a headers exchange.
type criteria struct {
	any    bool
	fields []field
}

// parseCriteria parses the arguments of a headers binding, or returns a refusal if they are
// invalid.
func parseCriteria(arguments []byte) (*criteria, Result) {
	fields, ok := parseTable(arguments, nil)
	if !ok {
		return nil, refuse(PreconditionFailed, "the binding's arguments are not a field table")
	}
	c, withX := &criteria{}, false
	if how := find(fields, "x-match"); how != nil {
		if how.tag != 'S' {
			return nil, refuse(PreconditionFailed, "Invalid x-match field type %s (value %s); expected longstr", tagNames[how.tag], how.text())
		}
		switch mode := string(how.value); mode {
		case "all", "any", "all-with-x", "any-with-x":
			c.any, withX = strings.HasPrefix(mode, "any"), strings.HasSuffix(mode, "-with-x")
		default:
			return nil, refuse(PreconditionFailed, "Invalid x-match field value <<\"%s\">>; expected all, any, all-with-x, or any-with-x", mode)
		}
	}
	for _, f := range fields {
		if f.name != "x-match" && (withX || !strings.HasPrefix(f.name, "x-")) {
			c.fields = append(c.fields, f)
		}
	}
	return c, Result{}
}

// sortHeaders sorts headers by name for criteria.match. The sort is stable, so the first of several
// equal names wins.
func byName(headers []field) []field {
	slices.SortStableFunc(headers, func(a, b field) int { return strings.Compare(a.name, b.name) })
	return headers
}

// match reports whether headers, sorted by sortHeaders, satisfy the criteria. It uses binary search
// because both lists can have tens of thousands of fields and matching blocks Apply.
func (c *criteria) match(headers []field) bool {
	for i := range c.fields {
		want := &c.fields[i]
		var have *field
		if at, ok := slices.BinarySearchFunc(headers, want.name, func(f field, name string) int { return strings.Compare(f.name, name) }); ok {
			have = &headers[at]
		}
		if ok := have != nil && (want.tag == 'V' || want.equal(have)); ok == c.any {
			return ok
		}
	}
	return !c.any
}
