package convert

import (
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
	"github.com/warrenmq/warren/protocol/amqp10"
)

const filterHeader = "x-stream-filter-value"

// Expand gives a message from the stream protocol the stored form of the other protocols, and leaves any
// other unchanged. Bytes that are not an AMQP 1.0 message become the body. The user-id is removed,
// because nobody has verified it. The new body shares the memory of the old one.
func Expand(m *fsm.Message, stream string) {
	filter, opaque := fsm.OpaqueFilter(m.Properties)
	if !opaque {
		return
	}
	var properties amqp091.PropertyBytes
	if sections, err := amqp10.ParseMessage(m.Body); err == nil {
		if p := amqp10.PropertiesOf(sections.Properties); p[amqp10.UserID] != nil {
			p[amqp10.UserID] = nil
			sections.Properties = p.Section()
		}
		if stored, body, err := Store(nil, &sections); err == nil && len(stored)+len(filter) < MaxProperties-64 {
			properties, m.Body = stored, body
		}
	}
	// A shovel would otherwise make a copy that a restart loses.
	properties = properties.AppendWith(nil, amqp091.PropertyDeliveryMode, []byte{amqp091.Persistent})
	if filter != nil {
		properties = properties.AppendWithField(nil, appendLong(appendShort(nil, filterHeader), 'S', filter))
	}
	m.RoutingKey, m.Properties = stream, properties
}
