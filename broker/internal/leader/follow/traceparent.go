package follow

import (
	"bytes"
	"encoding/hex"

	"github.com/warrenmq/warren/protocol/amqp091"
)

// traceContext is a W3C trace context. The zero value stands for an absent or invalid one.
type traceContext struct {
	trace   [16]byte
	parent  [8]byte
	sampled bool
}

// massTransitHeader is where MassTransit puts what other clients put in traceparent.
const massTransitHeader = "MT-Activity-Id"

// isSampled runs twice for every message, so it parses the headers only if it has to.
func isSampled(properties []byte) bool {
	return (maySample(properties, "raceparent") || maySample(properties, massTransitHeader)) && contextOf(properties).sampled
}

// maySample reports whether the properties contain a name that is not followed by the usual encoding
// of a context without the sampled flag.
func maySample(properties []byte, name string) bool {
	const start, length = "S\x00\x00\x00\x3700-", 5 + 0x37
	for rest := properties; ; rest = rest[length:] {
		at := bytes.Index(rest, []byte(name))
		if at < 0 {
			return false
		}
		rest = rest[at+len(name):]
		if len(rest) < length || string(rest[:len(start)]) != start || rest[length-1] != '0' && rest[length-1] != '2' {
			return true
		}
	}
}

// contextOf returns the context in a message's traceparent header or, if that has none, in
// MassTransit's. The value is a string or a byte array. It does not allocate.
func contextOf(properties []byte) (fallback traceContext) {
	for name, value := range amqp091.PropertyBytes(properties).Headers().All() {
		if value.Tag != 'S' && value.Tag != 'x' {
			continue
		}
		switch string(name) {
		case "traceparent", "Traceparent": // carriers that are modelled on HTTP's capitalise the name
			if c := parseTraceparent(value.Raw); c != (traceContext{}) {
				return c
			}
		case massTransitHeader:
			fallback = parseTraceparent(value.Raw)
		}
	}
	return fallback
}

// parseTraceparent parses VERSION-TRACE-PARENT-FLAGS. Versions after 00 may append further fields.
func parseTraceparent(text []byte) (c traceContext) {
	var version, flags [1]byte
	text, more := bytes.TrimSpace(text), false
	for _, into := range [...][]byte{version[:], c.trace[:], c.parent[:], flags[:]} {
		var field []byte
		if field, text, more = bytes.Cut(text, []byte("-")); len(field) != 2*len(into) {
			return traceContext{}
		}
		if _, err := hex.Decode(into, field); err != nil {
			return traceContext{}
		}
	}
	if version[0] == 0xff || version[0] == 0 && more || c.trace == [16]byte{} || c.parent == [8]byte{} {
		return traceContext{}
	}
	c.sampled = flags[0]&1 != 0
	return c
}
