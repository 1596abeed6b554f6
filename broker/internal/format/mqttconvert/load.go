package mqttconvert

import (
	"math"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/warrenmq/warren/broker/internal/format/convert"
	"github.com/warrenmq/warren/protocol/amqp091"
	"github.com/warrenmq/warren/protocol/amqp10"
	"github.com/warrenmq/warren/protocol/mqtt"
	"github.com/warrenmq/warren/protocol/mqtt/topic"
)

// encodedType is RabbitMQ's content type for a payload that consists of AMQP 1.0 sections.
const encodedType = "message/vnd.rabbitmq.amqp"

// Payload returns the part of a stored body that subscribers receive: the content of an AMQP 1.0
// string or binary value, or else all of it.
func Payload(stored, body []byte) []byte {
	payload, _ := convert.Content(stored, body)
	return payload
}

// Load appends the properties of a stored message of any protocol to b, except for its expiry. It
// omits what MQTT cannot express, so the result is always valid.
func Load(b mqtt.Properties, stored, body []byte) mqtt.Properties {
	p := amqp091.PropertyBytes(stored)
	if _, original, ok := parseReserved(p); ok && original.Check(mqtt.Publish) == nil {
		return appendForwarded(b, original)
	}
	contentType, _ := p.Value(amqp091.PropertyContentType)
	if payload, kind := convert.Content(p, body); kind == amqp10.Described {
		contentType = []byte(encodedType)
	} else if kind == amqp10.String && utf8.Valid(payload) {
		b = b.WithUint(mqtt.PayloadFormat, 1)
	}
	if s := string(contentType); s != "" && isText(s) {
		b = b.WithText(mqtt.ContentType, s)
	}
	if s := topic.FromKey(convert.ReplyKey(p)); topic.Valid(s) && isText(s) {
		b = b.WithText(mqtt.ResponseTopic, s)
	}
	correlation, hasProperty := p.Value(amqp091.PropertyCorrelationID)
	for name, v := range p.Headers().All() {
		switch {
		case string(name) == convert.CorrelationHeader && !hasProperty && (v.Tag == 'S' || v.Tag == 'x'):
			correlation = v.Raw
		case string(name) != convert.ReplyTopicHeader && isUserHeader(name):
			if s, ok := scalarText(v); ok && isText(s) && isText(string(name)) {
				b = b.WithUser(string(name), s)
			}
		}
	}
	if len(correlation) > 0 && len(correlation) <= mqtt.MaxText {
		b = b.WithText(mqtt.CorrelationData, string(correlation))
	}
	return b
}

// IsPortable reports whether a message has no text for which a client may close its connection.
func IsPortable(m *mqtt.Message) bool {
	for id, v := range m.Properties.All() {
		if id == mqtt.PayloadFormat && v.Uint == 1 && !utf8.Valid(m.Payload) ||
			id != mqtt.CorrelationData && !(isText(string(v.Name)) && isText(string(v.Bytes))) {
			return false
		}
	}
	return isText(m.Topic)
}

// isText also excludes control characters and noncharacters, for which a client may close its
// connection. It would then receive the same message again.
func isText(s string) bool {
	return len(s) <= mqtt.MaxText && utf8.ValidString(s) && !strings.ContainsFunc(s, func(r rune) bool {
		return unicode.IsControl(r) || r > unicode.MaxLatin1 && unicode.Is(unicode.Noncharacter_Code_Point, r)
	})
}

// scalarText formats any value but a table or an array. A timestamp is in seconds.
func scalarText(v amqp091.Value) (s string, ok bool) {
	switch v.Tag {
	case 'S', 'x', 'V':
		return string(v.Raw), true
	case 't':
		return strconv.FormatBool(v.Raw[0] != 0), true
	case 'T':
		return strconv.FormatUint(be.Uint64(v.Raw), 10), true
	case 'f', 'd':
		f, _ := v.Float()
		return strconv.FormatFloat(f, 'g', -1, 8*len(v.Raw)), true
	case 'D':
		return strconv.FormatFloat(float64(int32(be.Uint32(v.Raw[1:])))/math.Pow10(int(v.Raw[0])), 'g', 10, 64), true
	}
	n, ok := v.Int()
	return strconv.FormatInt(n, 10), ok
}
