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

// isSampled runs twice for every message. It parses the headers only if they contain the name, and
// that is not followed by the usual encoding of a context without the sampled flag.
func isSampled(properties []byte) bool {
	const name, start, length = "raceparent", "S\x00\x00\x00\x3700-", 5 + 0x37
	for rest := properties; ; rest = rest[length:] {
		at := bytes.Index(rest, []byte(name))
		if at < 0 {
			return false
		}
		rest = rest[at+len(name):]
		if len(rest) < length || string(rest[:len(start)]) != start || rest[length-1] != '0' && rest[length-1] != '2' {
			return contextOf(properties).sampled
		}
	}
}

// contextOf returns the context in a message's traceparent header. It does not allocate.
func contextOf(properties []byte) traceContext {
	for name, value := range amqp091.PropertyBytes(properties).Headers().All() {
		// Carriers that are modelled on HTTP's capitalise the name.
		if string(name) == "traceparent" || string(name) == "Traceparent" {
			text, _ := value.Text()
			return parseTraceparent(text)
		}
	}
	return traceContext{}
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
