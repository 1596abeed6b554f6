package native

import "github.com/warrenmq/warren/protocol/amqp091"

// ErrProperties is wrapped by every error from encoding, decoding or checking message properties.
var ErrProperties = amqp091.ErrProperties

// Delivery modes.
const (
	Transient  = amqp091.Transient
	Persistent = amqp091.Persistent
)

// MaxPropertyBytes is the maximum size of a message's encoded properties. AMQP 0-9-1 consumers
// receive them in one content header frame of at most 131,072 bytes. Some clients close the
// connection on a larger frame, and would do so again on every redelivery.
const MaxPropertyBytes = 131_072 - amqp091.FrameOverhead - 12 // 12 bytes for class, weight and body size

// Properties holds the 14 basic properties of AMQP 0-9-1. A field with its zero value is absent on
// the wire.
type Properties = amqp091.Properties

// AppendProperties appends the encoding of p: the flags word, then the values. It fails if a string
// exceeds 255 bytes or EncodeTable rejects the headers.
func AppendProperties(b []byte, p *Properties) ([]byte, error) { return amqp091.AppendProperties(b, p) }

// UserID returns the user-id property from encoded properties.
func UserID(properties []byte) (user []byte, found bool) {
	return amqp091.PropertyBytes(properties).Value(amqp091.PropertyUserID)
}

// DecodeProperties decodes b into p. An empty b means no properties, and trailing bytes are an
// error.
func DecodeProperties(b []byte, p *Properties) error { return amqp091.DecodeProperties(b, p) }
