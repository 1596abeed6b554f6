package route

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/warrenmq/warren/fsm/internal/base/table"
)

// condition is a header's name, with its length prefix, followed by a value in canonical form, so
// that equal values are equal strings. A name alone requires only that the header is present.
type condition string

// name returns the condition that the header is present.
func (c condition) name() condition { return c[:1+int(c[0])] }

// conditions is a sorted list. It describes either what a binding requires or the headers of a
// message. Lookups use binary search, because both can have tens of thousands of fields.
type conditions []condition

// find returns the first condition with the given name, or "".
func (l conditions) find(name condition) condition {
	if at, _ := slices.BinarySearch(l, name); at < len(l) && l[at].name() == name {
		return l[at]
	}
	return ""
}

// satisfy reports whether a message with the headers l meets all the required conditions.
func (l conditions) satisfy(required conditions) bool {
	for _, want := range required {
		// A header starts with the condition that it is present, so it sorts just after that.
		if at, ok := slices.BinarySearch(l, want); !ok && (at == len(l) || l[at].name() != want) {
			return false
		}
	}
	return true
}

// Criteria holds the conditions of a binding on a headers exchange. Criteria that no message can
// meet are represented as any of no conditions.
type Criteria[B Binding] struct {
	any        bool       // one condition suffices
	conditions conditions // without duplicates; unless any is set, at most one for each name

	// These fields belong to the HeadersIndex.
	bindings List[B]         // the bindings that share these criteria
	node     *headersNode[B] // the node that lists the criteria, unless any is set
	links    []anyLink[B]    // one for each condition, if any is set
}

// ArgumentsProblem returns the error text for invalid arguments of a headers binding, or "".
func ArgumentsProblem(arguments []byte) string {
	_, problem := parseCriteria[Binding](arguments)
	return problem
}

// parseCriteria parses the arguments of a headers binding. c is nil if they are invalid.
func parseCriteria[B Binding](arguments []byte) (c *Criteria[B], problem string) {
	fields, ok := table.Parse(arguments, nil)
	if !ok {
		return nil, "the binding's arguments are not a field table"
	}
	mode := "all"
	if xMatch := table.Find(fields, "x-match"); xMatch != nil {
		if xMatch.Tag != 'S' {
			return nil, fmt.Sprintf(
				"Invalid x-match field type %s (value %s); expected longstr", xMatch.TypeName(), xMatch.Text())
		}
		mode = string(xMatch.Value)
	}
	if mode != "all" && mode != "any" && mode != "all-with-x" && mode != "any-with-x" {
		return nil, fmt.Sprintf(
			"Invalid x-match field value <<\"%s\">>; expected all, any, all-with-x, or any-with-x", mode)
	}
	withX := strings.HasSuffix(mode, "-with-x")
	fields = slices.DeleteFunc(fields, func(f table.Field) bool {
		return f.Name == "x-match" || !withX && strings.HasPrefix(f.Name, "x-")
	})
	if strings.HasPrefix(mode, "any") {
		return &Criteria[B]{any: true, conditions: conditionsOf(slices.DeleteFunc(fields, isNaN))}, ""
	}
	all, possible := withoutRepeatedNames(conditionsOf(fields))
	if !possible || slices.ContainsFunc(fields, isNaN) {
		return &Criteria[B]{any: true}, ""
	}
	return &Criteria[B]{conditions: all}, ""
}

// isNaN reports whether f has the only value that equals nothing, not even itself.
func isNaN(f table.Field) bool {
	x, _ := f.Float()
	return math.IsNaN(x)
}

// conditionsOf converts the fields of a binding. A void value requires only the header's presence.
func conditionsOf(fields []table.Field) conditions {
	encoded, ends := make([]byte, 0, 128), make([]int, 0, 8)
	for _, f := range fields {
		encoded = append(append(encoded, byte(len(f.Name))), f.Name...)
		if f.Tag != 'V' {
			encoded = table.AppendCanonical(encoded, f.Tag, f.Value)
		}
		ends = append(ends, len(encoded))
	}
	list, text, from := make(conditions, len(fields)), condition(encoded), 0 // one allocation for all
	for i, end := range ends {
		list[i], from = text[from:end], end
	}
	slices.Sort(list)
	return slices.Compact(list)
}

// withoutRepeatedNames drops each presence condition that a value for the same name implies.
// possible is false if a name has two values.
func withoutRepeatedNames(all conditions) (kept conditions, possible bool) {
	kept = all[:0]
	for i, c := range all {
		if i+1 == len(all) || all[i+1].name() != c.name() {
			kept = append(kept, c)
		} else if c != c.name() {
			return nil, false
		}
	}
	return kept, true
}

// ParseHeaders reads the message's headers, up to the first malformed one, unless it has
// done so since Reset. The first of several equal names wins.
func (m *Matcher[B]) ParseHeaders(properties []byte) {
	if m.parsed {
		return
	}
	rest, _, _ := table.HeadersAndMode(properties)
	var text strings.Builder     // all conditions share one allocation
	text.Grow(len(rest) * 3 / 2) // canonical numbers have 64 bits
	list, value := m.headers[:0], m.value
	for len(rest) > 0 && len(rest) > 1+int(rest[0]) {
		name := rest[:1+int(rest[0])]
		tag, encoded, after, ok := table.CutValue(rest[len(name):])
		if !ok {
			break
		}
		from := text.Len()
		value = table.AppendCanonical(value[:0], tag, encoded)
		text.Write(name)
		text.Write(value)
		list, rest = append(list, condition(text.String()[from:])), after
	}
	if len(list) < len(m.headers) {
		clear(m.headers[len(list):]) // releases the previous message's text
	}
	slices.SortStableFunc(list, func(a, b condition) int { return strings.Compare(string(a.name()), string(b.name())) })
	m.headers = slices.CompactFunc(list, func(a, b condition) bool { return a.name() == b.name() })
	m.value, m.parsed = value, true
}
