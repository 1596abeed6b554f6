package convert

import (
	"bytes"
	"encoding/hex"
	"math"
	"net/url"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/warrenmq/warren/broker/internal/format/reserved"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
	"github.com/warrenmq/warren/protocol/amqp10"
)

// Load appends to b what precedes the stored body in a delivery of m. The footer follows the body,
// and aliases m. A redelivery from a quorum queue also has its count as an annotation.
func Load(b []byte, m *fsm.Message, quorum bool) (head, footer []byte) {
	p := amqp091.PropertyBytes(m.Properties)
	h := HeaderOf(p)
	if h.FirstAcquirer = !m.Redelivered; m.Uncounted != 0 {
		h.DeliveryCount = amqp10.Some(m.DeliveryCount)
	} else if m.Redelivered {
		h.DeliveryCount = amqp10.Some(max(m.DeliveryCount, 1)) // a leader's crash is not counted
	}
	s, original := Sections(p)
	b = appendAnnotations(amqp10.Append(b, &h), m, &s, original, quorum)
	b = append(append(b, s.Properties...), s.Application...)
	switch {
	case s.IsData:
		b = amqp10.AppendDataPrefix(b, s.Body, len(m.Body))
	case !amqp10.IsBody(m.Body, s.Footer == nil):
		b = amqp10.AppendDataPrefix(b, nil, len(m.Body))
	}
	return b, s.Footer
}

// HeaderOf returns the fields of the header section that a publisher sets.
func HeaderOf(p amqp091.PropertyBytes) (h amqp10.Header) {
	mode, _ := p.Byte(amqp091.PropertyDeliveryMode)
	priority, found := p.Byte(amqp091.PropertyPriority)
	h.Durable, h.Priority = mode == amqp091.Persistent, amqp10.Optional{N: uint32(priority), Set: found}
	if text, found := p.Value(amqp091.PropertyExpiration); found {
		h.TTL = ttlOf(text)
	}
	return h
}

func ttlOf(expiration []byte) amqp10.Optional {
	ms, err := strconv.ParseInt(string(expiration), 10, 64)
	return amqp10.Optional{N: uint32(min(ms, math.MaxUint32)), Set: err == nil && ms >= 0}
}

// Sections returns the sections of a stored message, without its header and with at most a placeholder
// for its body. original reports whether they come from the reserved header.
func Sections(stored amqp091.PropertyBytes) (m amqp10.Message, original bool) {
	v, found := stored.Headers().Lookup(reserved.AMQP10)
	if !found {
		return convertedSections(stored), false
	}
	m, err := amqp10.ParseMessage(v.Raw)
	p := amqp10.PropertiesOf(m.Properties)
	if err != nil || checkTypes(&m, &p) != nil {
		return convertedSections(stored), false
	}
	if user, found := stored.Value(amqp091.PropertyUserID); !bytes.Equal(user, p[amqp10.UserID].Bytes()) {
		p[amqp10.UserID] = nil
		if found {
			p[amqp10.UserID] = amqp10.AppendBytes(nil, amqp10.Binary, user)
		}
		m.Properties = p.Section()
	}
	return m, true
}

func convertedSections(stored amqp091.PropertyBytes) amqp10.Message {
	m, p := amqp10.Message{IsData: true}, amqp10.Properties{}
	for property, value := range stored.All() {
		switch property {
		case amqp091.PropertyMessageID:
			p[amqp10.MessageID] = idValue(value)
		case amqp091.PropertyCorrelationID:
			p[amqp10.CorrelationID] = idValue(value)
		case amqp091.PropertyUserID:
			p[amqp10.UserID] = amqp10.AppendBytes(nil, amqp10.Binary, value)
		case amqp091.PropertyReplyTo:
			p[amqp10.ReplyTo] = QueueAddress(string(value))
		case amqp091.PropertyContentType:
			p[amqp10.ContentType] = appendText(nil, amqp10.Symbol, string(value))
		case amqp091.PropertyContentEncoding:
			p[amqp10.ContentEncoding] = appendText(nil, amqp10.Symbol, string(value))
		case amqp091.PropertyTimestamp:
			p[amqp10.CreationTime] = appendLoaded(nil, amqp091.Value{Tag: 'T', Raw: value})
		case amqp091.PropertyAppID:
			p[amqp10.GroupID] = Text(string(value))
		case amqp091.PropertyType:
			m.IsData = string(value) != encodedType
		case amqp091.PropertyHeaders:
			m.Application = applicationProperties(value)
			restoreMQTT(&p, value)
		}
	}
	m.Properties = p.Section()
	return m
}

func applicationProperties(headers amqp091.Table) amqp10.Value {
	m := beginMap(amqp10.TypeApplicationProperties.Append(make([]byte, 0, 16+len(headers))), amqp10.String)
	for name, v := range headers.All() {
		if !isExtension(name) && v.Tag != 'F' && v.Tag != 'A' && m.addKey(name) {
			m.b = appendLoaded(m.b, v)
		}
	}
	if m.pairs == 0 {
		return nil
	}
	return m.end()
}

func idValue(text []byte) amqp10.Value {
	if digits, ok := bytes.CutPrefix(text, []byte(uuidPrefix)); ok {
		u, err := hex.AppendDecode(nil, bytes.ReplaceAll(digits, []byte("-"), nil))
		if id := amqp10.AppendBytes(nil, amqp10.UUID, u); err == nil && len(u) == 16 && bytes.EqualFold(idText(id), text) {
			return id
		}
	}
	if utf8.Valid(text) {
		return amqp10.AppendBytes(nil, amqp10.String, text)
	}
	return amqp10.AppendBytes(nil, amqp10.Binary, text)
}

// QueueAddress returns the address of a queue.
func QueueAddress(name string) amqp10.Value { return amqp10.String.Text(queuePrefix + Escape(name)) }

// Escape percent-encodes all but the unreserved characters of a URI.
func Escape(s string) string { return strings.ReplaceAll(url.QueryEscape(s), "+", "%20") }
