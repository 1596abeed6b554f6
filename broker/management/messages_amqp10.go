package management

import (
	"encoding/json"

	"github.com/warrenmq/warren/protocol/amqp091"
	"github.com/warrenmq/warren/protocol/amqp10"
)

// amqp10Viewer adds their AMQP 1.0 form to the messages of one response.
type amqp10Viewer struct {
	used int // bytes of decoded bodies, which maxMessageBytes limits
}

// addBody adds the decoded body to a message's object, if its stored properties say that it is
// encoded. start is the beginning of a body of size bytes.
func (a *amqp10Viewer) addBody(o object, stored amqp091.PropertyBytes, start []byte, size int) {
	if kind, _ := stored.Value(amqp091.PropertyType); string(kind) != amqp10.EncodedType {
		return
	}
	if view := amqp10.ViewBody(start, len(start) < size, max(maxMessageBytes-a.used, 0)); view != nil {
		o["amqp10_body"] = view
		a.used += len(view.Content)
	}
}

func addAMQP10Properties(o object, properties json.RawMessage) {
	if properties != nil {
		o["amqp10_properties"] = properties
	}
}
