package convert

import (
	"bytes"
	"net/url"

	"github.com/warrenmq/warren/broker/internal/format/reserved"
	"github.com/warrenmq/warren/protocol/amqp091"
	"github.com/warrenmq/warren/protocol/amqp10"
)

// Headers that stand for properties of other protocols.
const (
	CorrelationHeader = "x-correlation-id" // an identifier that is binary or too long for its property
	ReplyTopicHeader  = "x-reply-to-topic" // an MQTT response topic, as a routing key
)

const topicPrefix = "/exchanges/amq.topic/"

// restoreMQTT sets the properties that a message from MQTT stores as headers.
func restoreMQTT(p *amqp10.Properties, headers amqp091.Table) {
	if _, found := headers.Lookup(reserved.MQTT); !found {
		return
	}
	if v, _ := headers.Lookup(ReplyTopicHeader); v.Tag == 'S' {
		p[amqp10.ReplyTo] = amqp10.String.Text(topicPrefix + Escape(string(v.Raw)))
	}
	if v, _ := headers.Lookup(CorrelationHeader); v.Tag == 'x' {
		p[amqp10.CorrelationID] = amqp10.AppendBytes(nil, amqp10.Binary, v.Raw)
	}
}

// ReplyKey returns the routing key for replies through amq.topic, or "" if a message names none.
func ReplyKey(stored amqp091.PropertyBytes) string {
	address, found := stored.Value(amqp091.PropertyReplyTo)
	if v, _ := stored.Headers().Lookup(reserved.AMQP10); !found && len(v.Raw) > maxShortString {
		s, _ := Sections(stored) // the address may have been too long for the property
		address = amqp10.PropertiesOf(s.Properties)[amqp10.ReplyTo].Bytes()
	}
	if escaped, ok := bytes.CutPrefix(address, []byte(topicPrefix)); ok {
		key, _ := url.PathUnescape(string(escaped))
		return key
	}
	v, _ := stored.Headers().Lookup(ReplyTopicHeader)
	key, _ := v.Text()
	return string(key)
}

// Content returns a stored body without the encoding of a String or Binary amqp-value. A bare body is
// Binary. Any other remains a series of Described sections.
func Content(stored amqp091.PropertyBytes, body []byte) ([]byte, amqp10.Kind) {
	if kind, _ := stored.Value(amqp091.PropertyType); string(kind) != encodedType || !amqp10.IsBody(body, false) {
		return body, amqp10.Binary
	}
	if section := amqp10.Value(body); section.Descriptor() == amqp10.TypeAMQPValue {
		if v := section.Content(); v.Kind() == amqp10.String || v.Kind() == amqp10.Binary {
			return v.Bytes(), v.Kind()
		}
	}
	return body, amqp10.Described
}
