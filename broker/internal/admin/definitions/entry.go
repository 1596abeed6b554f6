package definitions

import (
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/warrenmq/warren/broker/internal/format/jsontable"
)

// outcome is what becomes of an entry. A higher outcome overrides a lower one.
type outcome uint8

const (
	unchanged outcome = iota
	updated
	created
	skipped
	passedOver // the entry describes something built in, and is not counted
	failed
)

// findings collects the notes of an import.
type findings struct{ problems, skipped, warnings notes }

// entry is an item of a section while it is planned.
type entry struct {
	object
	findings    *findings
	section     section
	index       int
	vhost, name string
	outcome     outcome
	pending     bool // it is in planner.policies
}

func (e *entry) note(at value, format string, args ...any) Note {
	n := Note{at: at, Kind: e.section.kind, Vhost: e.vhost, Name: e.name, Reason: fmt.Sprintf(format, args...)}
	if e.section.name != "" {
		n.Path = fmt.Sprintf("%s[%d]", e.section.name, e.index)
	}
	return n
}

// failAt records a problem, which prevents the whole import.
func (e *entry) failAt(at value, format string, args ...any) {
	e.outcome = failed
	e.findings.problems.add(e.note(at, format, args...))
}

func (e *entry) fail(format string, args ...any) { e.failAt(e.at, format, args...) }

func (e *entry) skip(format string, args ...any) {
	e.outcome = max(e.outcome, skipped)
	e.findings.skipped.add(e.note(e.at, format, args...))
}

func (e *entry) warn(format string, args ...any) {
	e.findings.warnings.add(e.note(e.at, format, args...))
}

// ok reports whether the entry is still to be imported.
func (e *entry) ok() bool { return e.outcome < skipped }

// object reads the members of an entry, or of an object inside one. Its methods record a problem
// for a value of the wrong type, never quote a value, and treat null as absent.
type object struct {
	entry   *entry
	at      value
	members []member
}

type member struct {
	key   string
	value value
	used  bool
}

// open returns the object at v. An empty list counts as an empty object, because some languages
// cannot tell them apart.
func (e *entry) open(v value, what string) object {
	o := object{entry: e, at: v}
	if !v.isObject() {
		if !v.isEmpty() {
			e.failAt(v, "%s must be an object", what)
		}
		return o
	}
	o.members = make([]member, 0, 8)
	for key, child := range v.members() {
		switch {
		case len(o.members) == maxKeys:
			e.failAt(child, "%s has more than %d keys", what, maxKeys)
			return o
		case o.find(key) != nil:
			e.failAt(child, "the key %.60q is given more than once", key)
			return o
		}
		o.members = append(o.members, member{key: key, value: child})
	}
	return o
}

func (o *object) find(key string) *member {
	for i := range o.members {
		if o.members[i].key == key {
			return &o.members[i]
		}
	}
	return nil
}

// get returns a member's value, which may be absent, and marks the member as understood.
func (o *object) get(key string) value {
	m := o.find(key)
	if m == nil {
		return value{}
	}
	m.used = true
	return m.value
}

func (o *object) has(key string) bool { return !o.get(key).isNull() }

// ignore marks members as understood that have no meaning for an import.
func (o *object) ignore(keys ...string) {
	for _, key := range keys {
		o.get(key)
	}
}

// unknown returns the members with content that nothing has asked for.
func (o *object) unknown() []member {
	return slices.DeleteFunc(slices.Clone(o.members), func(m member) bool { return m.used || m.value.isEmpty() })
}

func (o *object) warnOfUnknownKeys() {
	var keys []string
	for _, m := range o.unknown() {
		keys = append(keys, fmt.Sprintf("%.60q", m.key))
	}
	if len(keys) > 0 {
		o.entry.warn("unknown keys are ignored: %s", strings.Join(keys, ", "))
	}
}

func (o *object) child(key string) object { return o.entry.open(o.get(key), key) }

// require records a problem for each absent member.
func (o *object) require(keys ...string) {
	for _, key := range keys {
		if !o.has(key) {
			o.entry.fail("the key %q is missing", key)
		}
	}
}

func (o *object) text(key, fallback string) string {
	switch v := o.get(key); {
	case v.isText():
		return v.text()
	case !v.isNull():
		o.entry.failAt(v, "%s must be a string", key)
	}
	return fallback
}

// keyword is like text, but trims the value and converts it to lower case.
func (o *object) keyword(key, fallback string) string {
	return strings.ToLower(strings.TrimSpace(o.text(key, fallback)))
}

// label is like text for a required name. AMQP clients could not refer to one with a line break.
func (o *object) label(key string) string {
	o.require(key)
	text := o.text(key, "")
	if strings.ContainsAny(text, "\r\n") {
		o.entry.failAt(o.get(key), "%s must not contain a line break", key)
	}
	return text
}

// flag returns a boolean, which may be written as a string.
func (o *object) flag(key string, fallback bool) bool {
	v := o.get(key)
	if v.isNull() {
		return fallback
	}
	switch strings.ToLower(strings.TrimSpace(v.text())) {
	case "true":
		return true
	case "false":
		return false
	}
	o.entry.failAt(v, "%s must be true or false", key)
	return fallback
}

// integer returns a whole number, which may be written as a string. It is 0 if it is absent.
func (o *object) integer(key string) int64 {
	v := o.get(key)
	if v.isNull() {
		return 0
	}
	text := strings.TrimSpace(v.text())
	if n, err := strconv.ParseInt(text, 10, 64); err == nil {
		return n
	}
	if f, err := strconv.ParseFloat(text, 64); err == nil && f == math.Trunc(f) && math.Abs(f) <= 1<<53 {
		return int64(f)
	}
	o.entry.failAt(v, "%.60s must be an integer", key)
	return 0
}

// tags returns a list of strings or the parts of a comma-separated string.
func (o *object) tags(key string, fallback []string) (tags []string) {
	v := o.get(key)
	if v.isNull() {
		return fallback
	}
	given := []value{v}
	if v.isList() {
		given = slices.Collect(v.children)
	}
	for _, part := range given {
		if !part.isText() {
			o.entry.failAt(part, "%s must be a list of strings or a comma-separated string", key)
			return nil
		}
		for tag := range strings.SplitSeq(part.text(), ",") {
			if tag = strings.TrimSpace(tag); tag != "" {
				tags = append(tags, tag)
			}
		}
	}
	return tags
}

// fields returns a member that is to become a field table. The result is never nil.
func (o *object) fields(key string) map[string]any {
	if table := o.child(key); len(table.members) > 0 {
		return decodeJSON[map[string]any](table.at.raw())
	}
	return map[string]any{}
}

// settings is like fields, but reads a number such as 60000.0 as the integer that settings need.
func (o *object) settings(key string) map[string]any {
	fields := o.fields(key)
	for name, v := range fields {
		n, _ := v.(json.Number)
		if whole, fraction, found := strings.Cut(string(n), "."); found && strings.Trim(fraction, "0") == "" {
			fields[name] = json.Number(whole)
		}
	}
	return fields
}

// table encodes fields that came from the named member.
func (o *object) table(key string, fields map[string]any) []byte {
	if len(fields) == 0 {
		return nil
	}
	table, err := jsontable.Encode(fields)
	if err != nil {
		o.entry.failAt(o.get(key), "%s: %v", key, err)
	}
	return table
}
