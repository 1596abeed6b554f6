package migrate

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/warrenmq/warren/cmd/internal/remote/adminapi"
)

// object is a JSON object whose values keep their exact text, so that numbers keep their precision.
type object map[string]json.RawMessage

// UnmarshalJSON also accepts an empty list, which is how RabbitMQ writes some empty objects.
func (o *object) UnmarshalJSON(data []byte) error {
	if string(data) == "[]" {
		return nil
	}
	return json.Unmarshal(data, (*map[string]json.RawMessage)(o))
}

// objectOf returns an object with string values.
func objectOf(fields map[string]string) object {
	o := object{}
	for key, value := range fields {
		o.setText(key, value)
	}
	return o
}

// text returns the value of a key, or "" if it is not a string.
func (o object) text(key string) (s string) {
	_ = json.Unmarshal(o[key], &s)
	return s
}

// child returns a copy of the value of a key, or an empty object if it is not an object.
func (o object) child(key string) object {
	var c object
	if json.Unmarshal(o[key], &c) != nil || c == nil {
		return object{}
	}
	return c
}

func (o object) setText(key, value string)         { o[key], _ = json.Marshal(value) }
func (o object) setChild(key string, value object) { o[key], _ = json.Marshal(value) }

// canonical returns the values of some keys in a form that is equal for equal values. Absent, empty
// and false values are the same.
func (o object) canonical(keys []string) string {
	var b strings.Builder
	for _, key := range keys {
		var value any
		decoder := json.NewDecoder(bytes.NewReader(o[key]))
		decoder.UseNumber()
		_ = decoder.Decode(&value)
		text, _ := json.Marshal(value) // sorts the keys of objects
		if !slices.Contains([]string{"null", "{}", "[]", `""`, "false"}, string(text)) {
			b.Write(text)
		}
		b.WriteByte('\n')
	}
	return b.String()
}

// definitions are the entries of a definitions file, by section.
type definitions map[string][]object

// section describes the entries of one section.
type section struct {
	kind     string
	name     string   // the key that names an entry in reports
	identity []string // the keys that tell entries apart
	content  []string // the keys whose difference is reported
}

var sections = map[string]section{
	"global_parameters": {"global parameter", "name", []string{"name"}, []string{"value"}},
	"users":             {"user", "name", []string{"name"}, []string{"password_hash", "tags"}},
	"vhosts":            {"vhost", "name", []string{"name"}, nil},
	"permissions": {"permission of user", "user", []string{"vhost", "user"},
		[]string{"configure", "write", "read"}},
	"topic_permissions": {"topic permission of user", "user", []string{"vhost", "user", "exchange"},
		[]string{"write", "read"}},
	"policies": {"policy", "name", []string{"vhost", "name"},
		[]string{"pattern", "apply-to", "priority", "definition"}},
	"queues": {"queue", "name", []string{"vhost", "name"}, []string{"durable", "auto_delete", "arguments"}},
	"exchanges": {"exchange", "name", []string{"vhost", "name"},
		[]string{"type", "durable", "auto_delete", "internal", "arguments"}},
	"bindings": {"binding to", "destination",
		[]string{"vhost", "source", "destination_type", "destination", "routing_key", "arguments"}, nil},
	"parameters": {"parameter", "name", []string{"vhost", "component", "name"}, []string{"value"}},
}

// entryID identifies an entry across sections and brokers.
type entryID struct{ section, identity string }

func identify(section string, e object) entryID {
	return entryID{section, e.canonical(sections[section].identity)}
}

func describe(section string, e object) string {
	s := sections[section]
	if section == "parameters" {
		s.kind = e.text("component")
	}
	return label(s.kind, e.text("vhost"), e.text(s.name))
}

func parseDefinitions(file []byte) (definitions, error) {
	var top object
	if err := json.Unmarshal(file, &top); err != nil {
		return nil, fmt.Errorf("the definitions are not a JSON object: %w", err)
	}
	d := definitions{}
	for _, name := range adminapi.Sections {
		var entries []object
		if raw, ok := top[name]; ok && json.Unmarshal(raw, &entries) != nil {
			return nil, fmt.Errorf("the section %s of the definitions is not a list of objects", name)
		}
		d[name] = slices.DeleteFunc(entries, func(e object) bool { return e == nil })
	}
	return d, nil
}

// remove deletes the entries of a section for which unwanted returns true.
func (d definitions) remove(section string, unwanted func(object) bool) {
	d[section] = slices.DeleteFunc(d[section], unwanted)
}

func (d definitions) index() map[entryID]object {
	index := map[entryID]object{}
	for section, entries := range d {
		for _, e := range entries {
			index[identify(section, e)] = e
		}
	}
	return index
}

// encode returns a definitions file, or nil if there are no entries.
func (d definitions) encode() ([]byte, error) {
	filled := definitions{}
	for section, entries := range d {
		if len(entries) > 0 {
			filled[section] = entries
		}
	}
	if len(filled) == 0 {
		return nil, nil
	}
	return json.Marshal(filled)
}
