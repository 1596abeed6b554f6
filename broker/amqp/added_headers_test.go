package amqp

import (
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/format/streamarg"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
	"github.com/warrenmq/warren/protocol/native"
)

func TestAddedHeadersNeverExceedAFrame(t *testing.T) {
	for spare := range 40 {
		const overhead = 2 + 4 + 2 + 1 + 4 // flags, table length, name, tag and value length
		field, err := amqp091.AppendField(nil, "h", strings.Repeat("v", native.MaxPropertyBytes-spare-overhead))
		if err != nil {
			t.Fatal(err)
		}
		published := amqp091.PropertyBytes{0, 0}.AppendWithField(nil, field)
		for name, d := range map[string]broker.Delivery{
			streamarg.OffsetName: {Message: &fsm.Message{Properties: streamarg.AppendWithOffset(nil, published, 1)}},
			deliveryCount:        {Quorum: true, Message: &fsm.Message{Properties: published, DeliveryCount: 1}},
		} {
			got := new(connection).deliveryProperties(&d)
			_, added := got.Headers().Lookup(name)
			_, kept := got.Headers().Lookup("h")
			if fits := spare >= 1+len(name)+1+8; len(got) > native.MaxPropertyBytes || added != fits || !kept {
				t.Errorf("%s with %d spare bytes: %d bytes, added %t, kept %t", name, spare, len(got), added, kept)
			}
		}
	}
}
