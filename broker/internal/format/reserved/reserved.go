// Package reserved names the headers in which a protocol stores what AMQP 0-9-1 properties cannot
// express. They stay with a message wherever the broker copies it, and are removed when it is shown
// to a client of another protocol. Any publisher can set them, so readers must validate them.
// The package also generates the names that have a reserved prefix, such as "amq.gen-".
package reserved

import (
	"bytes"
	"crypto/rand"
	"encoding/base64"

	"github.com/warrenmq/warren/protocol/amqp091"
)

// prefix starts every reserved name. Other names that start with it are ordinary headers.
const prefix = "x-warren-"

// The reserved headers. Their values are byte arrays.
const (
	AMQP10         = prefix + "amqp10"          // the original sections, without the body
	AMQP10Modified = prefix + "amqp10-modified" // the annotations of modified outcomes
	MQTT           = prefix + "mqtt"            // the QoS, RETAIN, the publisher and the original properties
)

var names = [...]string{AMQP10, AMQP10Modified, MQTT}

// Capability is announced by an AMQP 0-9-1 client that forwards messages, such as a shovel, to
// receive the reserved headers.
const Capability = "warren.reserved_headers"

// UnseenCapability is announced by an AMQP 0-9-1 client that shows its deliveries to no application,
// such as a shovel. Those that it leaves unacknowledged have not failed: see fsm.Unseen.
const UnseenCapability = "warren.unseen_deliveries"

// Is reports whether a header name is reserved.
func Is(name []byte) bool {
	for _, n := range &names {
		if string(name) == n {
			return true
		}
	}
	return false
}

// Strip returns a copy of encoded properties without the reserved headers, and without the headers
// table if it held nothing else. If there is no reserved header, it returns properties itself.
func Strip(properties []byte) []byte {
	if !amqp091.PropertyBytes(properties).Has(amqp091.PropertyHeaders) {
		return properties
	}
	// Searching is faster than parsing, and nearly every delivery ends here. The search omits "x-",
	// because it would stop at every header that starts with it.
	if !bytes.Contains(properties, []byte(prefix[len("x-"):])) {
		return properties
	}
	p := amqp091.PropertyBytes(properties)
	for _, name := range &names {
		if v, found := p.Headers().Lookup(name); found {
			p = p.AppendWithoutHeader(make([]byte, 0, len(p)-len(name)-len(v.Raw)), name)
		}
	}
	if len(p) < len(properties) && len(p.Headers()) == 0 {
		return p.AppendWith(make([]byte, 0, len(p)), amqp091.PropertyHeaders, nil)
	}
	return p
}

// NewName returns a unique name in RabbitMQ's format: prefix followed by 22 random base64
// characters.
func NewName(prefix string) string {
	var random [16]byte
	_, _ = rand.Read(random[:]) // never fails
	return prefix + base64.RawURLEncoding.EncodeToString(random[:])
}
