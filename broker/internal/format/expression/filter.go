// Package expression compiles and evaluates the filter expressions of AMQP 1.0: comparisons of
// properties and application properties, and SQL. It sees a stored message as a 1.0 consumer would.
package expression

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/internal/format/convert"
	"github.com/warrenmq/warren/protocol/amqp091"
	"github.com/warrenmq/warren/protocol/amqp10"
)

const (
	maxFields       = 16 // of a properties or application-properties filter
	defaultPriority = 4
)

// propertyNames is indexed like amqp10.Properties.
var propertyNames = []string{"message-id", "user-id", "to", "subject", "reply-to", "correlation-id", "content-type",
	"content-encoding", "absolute-expiry-time", "creation-time", "group-id", "group-sequence", "reply-to-group-id"}

// message is what an expression can refer to.
type message struct {
	stored      amqp091.PropertyBytes
	properties  amqp10.Properties
	application amqp10.Value
}

// term evaluates a part of an expression.
type term func(*message) value

// Filter selects the messages for which all its conditions are true. The zero value selects all. It is
// safe for concurrent use.
type Filter struct {
	conditions []term
	// Passes estimates the cost of Matches, as the number of times that it reads the properties.
	Passes int
}

// IsFilter reports whether v is described as a filter expression.
func IsFilter(v amqp10.Value) bool {
	d := v.Descriptor()
	return d == amqp10.TypeSQLFilter || d == amqp10.TypePropertiesFilter || d == amqp10.TypeApplicationPropertiesFilter
}

// Compile compiles an encoded list of filter expressions, with at most one of each type.
func Compile(encoded []byte) (f Filter, err error) {
	list, _, err := amqp10.Split(encoded)
	if err != nil || list.Kind() != amqp10.List {
		return f, errors.New("expected an AMQP 1.0 list of filters")
	}
	seen := map[amqp10.Descriptor]bool{}
	for v := range list.Elements() {
		switch d, content := v.Descriptor(), v.Content(); {
		case !IsFilter(v) || seen[d]:
			err = fmt.Errorf("the filter 0x%x is unknown or repeated", d)
		case d == amqp10.TypeSQLFilter && content.IsText():
			err = f.addSQL(string(content.Bytes()))
		case d != amqp10.TypeSQLFilter && content.Kind() == amqp10.Map:
			err = f.addFields(content, d == amqp10.TypePropertiesFilter)
		default:
			err = fmt.Errorf("the filter 0x%x must not have type %s", d, content.Kind())
		}
		if err != nil {
			return Filter{}, err
		}
		seen[v.Descriptor()] = true
	}
	return f, nil
}

// Matches reports whether the filter selects the message with these stored properties.
func (f *Filter) Matches(stored []byte) bool {
	if len(f.conditions) == 0 {
		return true
	}
	s, _ := convert.Sections(stored)
	m := &message{stored, amqp10.PropertiesOf(s.Properties), s.Application.Content()}
	return !slices.ContainsFunc(f.conditions, func(t term) bool { return t(m) != truth(true) })
}

func (f *Filter) addFields(fields amqp10.Value, areProperties bool) error {
	before := len(f.conditions)
	for key, v := range fields.Pairs() {
		name := string(key.Bytes())
		field := f.applicationProperty(name)
		if areProperties {
			field = property(name)
		}
		switch want := valueOf(v); {
		case len(f.conditions)-before == maxFields:
			return fmt.Errorf("a filter may compare at most %d fields", maxFields)
		case field == nil || !key.IsText():
			return fmt.Errorf("unknown field %.40q", name)
		case want.kind == null && v.Kind() != amqp10.Null:
			return fmt.Errorf("field %.40q cannot be compared with type %s", name, v.Kind())
		default:
			f.conditions = append(f.conditions, compareField(field, want, v.IsText()))
		}
	}
	return nil
}

// compareField applies the modifiers of a string. A null matches any value.
func compareField(field term, want value, modifiable bool) term {
	matches := func(got value) bool { return want.kind == null || compare("=", got, want) == truth(true) }
	switch s := want.text; {
	case !modifiable:
	case strings.HasPrefix(s, "&p:"):
		matches = func(got value) bool { return got.kind == text && strings.HasPrefix(got.text, s[3:]) }
	case strings.HasPrefix(s, "&s:"):
		matches = func(got value) bool { return got.kind == text && strings.HasSuffix(got.text, s[3:]) }
	case strings.HasPrefix(s, "&&"):
		want.text = s[1:]
	}
	return func(m *message) value { return truth(matches(field(m))) }
}

// property returns nil for an unknown name.
func property(name string) term {
	i := slices.Index(propertyNames, strings.ReplaceAll(strings.ToLower(name), "_", "-"))
	if i < 0 {
		return nil
	}
	return func(m *message) value { return valueOf(m.properties[i]) }
}

func (f *Filter) applicationProperty(name string) term {
	f.Passes++
	return func(m *message) value { return valueOf(m.application.Lookup(name)) }
}

func priority(m *message) value {
	return whole(int64(convert.HeaderOf(m.stored).Priority.Or(defaultPriority)))
}
