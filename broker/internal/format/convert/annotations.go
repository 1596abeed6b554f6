package convert

import (
	"bytes"

	"github.com/warrenmq/warren/broker/internal/format/reserved"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
	"github.com/warrenmq/warren/protocol/amqp10"
)

// The annotations that do not correspond to a header of the same name.
const (
	exchangeAnnotation = "x-exchange"
	keyAnnotation      = "x-routing-key"
	typeAnnotation     = "x-basic-type"
	ccAnnotation       = "x-cc"
	deathsAnnotation   = "x-opt-deaths"
	deathHeader        = "x-death"
)

func isExtension(name []byte) bool { return bytes.HasPrefix(name, []byte("x-")) }

// becomesHeader reports whether an annotation corresponds to the header of the same name.
func becomesHeader(name []byte) bool {
	switch string(name) {
	case exchangeAnnotation, keyAnnotation, typeAnnotation, ccAnnotation, deathsAnnotation, deathHeader:
		return false
	}
	return isExtension(name) && !reserved.Is(name)
}

// Modified converts the annotations of a modified outcome to headers. The header
// reserved.AMQP10Modified holds a map of those that would not convert back to the same value.
func Modified(annotations amqp10.Value) (headers []byte) {
	var inexact []amqp10.Value
	for key, v := range annotations.Pairs() {
		if !becomesHeader(key.Bytes()) {
			continue
		}
		headers = AppendField(headers, key.Bytes(), v)
		if k := v.Kind(); k == amqp10.Ulong || k > amqp10.Double && k != amqp10.String {
			inexact = append(inexact, key, v)
		}
	}
	if inexact != nil {
		headers = appendLong(appendShort(headers, reserved.AMQP10Modified), 'x', amqp10.Map.Of(inexact...))
	}
	return headers
}

// appendAnnotations appends a delivery's annotations: its exchange and routing key, the headers that
// do not stem from the original sections s, and the remaining original annotations.
func appendAnnotations(b []byte, stored *fsm.Message, s *amqp10.Message, original, quorum bool) []byte {
	m := beginMap(amqp10.TypeMessageAnnotations.Append(b), amqp10.Symbol)
	m.b = appendText(amqp10.AppendBytes(m.b, amqp10.Symbol, exchangeAnnotation), amqp10.String, stored.Exchange)
	m.b = appendText(amqp10.AppendBytes(m.b, amqp10.Symbol, keyAnnotation), amqp10.String, stored.RoutingKey)
	m.pairs = 2
	if quorum && stored.Redelivered {
		m.add("x-delivery-count", amqp10.Long.Number(uint64(max(stored.DeliveryCount+stored.Uncounted, 1))))
	}
	p := amqp091.PropertyBytes(stored.Properties)
	if kind, found := p.Value(amqp091.PropertyType); found && !original {
		m.add(typeAnnotation, Text(string(kind)))
	}
	var sources map[field]amqp10.Value
	for name, v := range p.Headers().All() {
		switch {
		case string(name) == deathHeader && v.Tag == 'A':
			m.add(deathsAnnotation, deaths(v.Raw))
		case string(name) == "CC" && !original:
			m.add(ccAnnotation, appendLoaded(nil, v))
		case string(name) == arrivalHeader && v.Tag == 'l':
			m.add(arrivalAnnotation, amqp10.Timestamp.Number(be.Uint64(v.Raw)))
		case becomesHeader(name):
			if sources == nil {
				sources = headerSources(p.Headers(), s, original)
			}
			if exact, found := sources[fieldOf(name, v)]; exact != nil {
				m.add(string(name), exact)
			} else if !found && m.addKey(name) {
				m.b = appendLoaded(m.b, v)
			}
		}
	}
	for key, v := range s.Annotations.Content().Pairs() {
		if name := key.Bytes(); !m.seen[string(name)] && string(name) != exchangeAnnotation && string(name) != keyAnnotation {
			m.b, m.pairs = append(append(m.b, key...), v...), m.pairs+1
		}
	}
	return m.end()
}

// field is a header in comparable form.
type field struct {
	name, value string
	tag         byte
}

func fieldOf(name []byte, v amqp091.Value) field { return field{string(name), string(v.Raw), v.Tag} }

// headerSources maps the headers that stem from the original sections to nil, and those that stem from
// an inexact conversion in [Modified] to their exact values.
func headerSources(headers amqp091.Table, s *amqp10.Message, original bool) map[field]amqp10.Value {
	sources := map[field]amqp10.Value{}
	add := func(fields amqp091.Table, source amqp10.Value) {
		for name, v := range fields.All() {
			if isExtension(name) {
				sources[fieldOf(name, v)] = source
			}
		}
	}
	if original {
		add(appendHeaders(nil, s, new(amqp10.PropertiesOf(s.Properties)), 0), nil)
	}
	v, _ := headers.Lookup(reserved.AMQP10Modified)
	modified, _, _ := amqp10.Split(v.Raw) // nil if it is absent or invalid
	for key, v := range modified.Pairs() {
		add(AppendField(nil, key.Bytes(), v), v)
	}
	return sources
}

// deaths converts the x-death header. That has only one time for each entry.
func deaths(entries amqp091.Array) amqp10.Value {
	var list []amqp10.Value
	for entry := range entries.All() {
		table, _ := entry.Table()
		m := beginMap(nil, amqp10.Symbol)
		for name, v := range table.All() {
			switch name := string(name); name {
			case "queue", "exchange":
				m.add(name, Text(string(v.Raw)))
			case "reason":
				m.add(name, appendText(nil, amqp10.Symbol, string(v.Raw)))
			case "count":
				n, _ := v.Int()
				m.add(name, amqp10.Ulong.Number(uint64(n)))
			case "time":
				m.add("first-time", appendLoaded(nil, v))
				m.add("last-time", appendLoaded(nil, v))
			case "original-expiration":
				m.add("ttl", amqp10.Uint.Number(uint64(ttlOf(v.Raw).N)))
			case "routing-keys":
				var keys []amqp10.Value
				array, _ := v.Array()
				for key := range array.All() {
					keys = append(keys, Text(string(key.Raw)))
				}
				m.add(name, amqp10.String.Array(keys...))
			}
		}
		list = append(list, m.end())
	}
	return amqp10.Map.Array(list...)
}
