package fsm

import (
	"slices"
	"strings"

	"github.com/warrenmq/warren/fsm/internal/table"
)

// criteria holds the conditions of a binding on a headers exchange.
type criteria struct {
	any    bool
	fields []table.Field
}

// parseCriteria parses the arguments of a headers binding, or returns a refusal if they are
// invalid.
func parseCriteria(arguments []byte) (*criteria, Result) {
	fields, ok := table.Parse(arguments, nil)
	if !ok {
		return nil, refuse(PreconditionFailed, "the binding's arguments are not a field table")
	}
	c, withX := &criteria{}, false
	if xMatch := table.Find(fields, "x-match"); xMatch != nil {
		if xMatch.Tag != 'S' {
			return nil, refuse(PreconditionFailed,
				"Invalid x-match field type %s (value %s); expected longstr", xMatch.TypeName(), xMatch.Text())
		}
		switch mode := string(xMatch.Value); mode {
		case "all", "any", "all-with-x", "any-with-x":
			c.any, withX = strings.HasPrefix(mode, "any"), strings.HasSuffix(mode, "-with-x")
		default:
			return nil, refuse(PreconditionFailed,
				"Invalid x-match field value <<\"%s\">>; expected all, any, all-with-x, or any-with-x", mode)
		}
	}
	for _, f := range fields {
		if f.Name != "x-match" && (withX || !strings.HasPrefix(f.Name, "x-")) {
			c.fields = append(c.fields, f)
		}
	}
	return c, Result{}
}

// sortHeaders sorts headers by name for criteria.match. The sort is stable, so the first of several
// equal names wins.
func sortHeaders(headers []table.Field) []table.Field {
	slices.SortStableFunc(headers, func(a, b table.Field) int { return strings.Compare(a.Name, b.Name) })
	return headers
}

// match reports whether headers, sorted by sortHeaders, satisfy the criteria. It uses binary search
// because both lists can have tens of thousands of fields and matching blocks Apply.
func (c *criteria) match(headers []table.Field) bool {
	for i := range c.fields {
		want := &c.fields[i]
		var have *table.Field
		if at, ok := slices.BinarySearchFunc(headers, want.Name, func(f table.Field, name string) int { return strings.Compare(f.Name, name) }); ok {
			have = &headers[at]
		}
		if ok := have != nil && (want.Tag == 'V' || want.Equal(have)); ok == c.any {
			return ok
		}
	}
	return !c.any
}
