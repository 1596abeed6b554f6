package follow

import (
	"bytes"
	"encoding/hex"

	"github.com/warrenmq/warren/protocol/amqp091"
)

const traceparentHeader = "traceparent"

// traceContext is a W3C trace context. The zero value stands for an absent or invalid one.
type traceContext struct {
	trace   [16]byte
	parent  [8]byte
	sampled bool
}

func isSampled(properties []byte) bool { return contextOf(properties).sampled }

// contextOf returns the context in a message's traceparent header. It does not allocate.
func contextOf(properties []byte) traceContext {
	if bytes.Contains(properties, []byte(traceparentHeader[1:])) {
		for name, value := range amqp091.PropertyBytes(properties).Headers().All() {
			// Carriers that are modelled on HTTP's capitalise the name.
			if string(name) == traceparentHeader || string(name) == "Traceparent" {
				text, _ := value.Text()
				return parseTraceparent(text)
			}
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
