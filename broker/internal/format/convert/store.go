package convert

import (
	"bytes"
	"fmt"
	"net/url"
	"strconv"

	"github.com/warrenmq/warren/broker/internal/format/reserved"
	"github.com/warrenmq/warren/protocol/amqp091"
	"github.com/warrenmq/warren/protocol/amqp10"
)

// MaxProperties is the size limit of stored properties, in bytes.
const MaxProperties = 131_052

const (
	encodedType = amqp10.EncodedType
	queuePrefix = "/queues/"
	uuidPrefix  = "urn:uuid:"
)

var (
	errTooLarge = amqp10.Errorf(amqp10.ResourceLimitExceeded,
		"the sections other than the body and their conversion to AMQP 0-9-1 exceed %d bytes", MaxProperties)
	nullBody = amqp10.TypeAMQPValue.Describe(nil)
)

// Store appends the stored properties of m to b. The body that it returns aliases m.
func Store(b []byte, m *amqp10.Message) (properties, body []byte, err error) {
	sections := len(m.Annotations) + len(m.Properties) + len(m.Application) + len(m.Footer)
	if sections > MaxProperties {
		return nil, nil, errTooLarge
	}
	var h amqp10.Header
	p := amqp10.PropertiesOf(m.Properties)
	if err = checkTypes(m, &p); err == nil && m.Header.Content().Kind() != amqp10.Null {
		err = amqp10.Decode(m.Header, &h)
	}
	if err != nil {
		return nil, nil, err
	}
	body, kind := m.Body, []byte(encodedType)
	if m.IsData {
		body, kind = amqp10.Value(m.Body).Content().Bytes(), m.Annotations.Content().Lookup(typeAnnotation).Bytes()
	}
	start, flags := len(b), amqp091.PropertyDeliveryMode
	b = append(b, 0, 0)
	text := func(property amqp091.Property, s []byte) {
		if len(s) > 0 && len(s) <= maxShortString {
			b, flags = appendShort(b, s), flags|property
		}
	}
	text(amqp091.PropertyContentType, p[amqp10.ContentType].Bytes())
	text(amqp091.PropertyContentEncoding, p[amqp10.ContentEncoding].Bytes())
	// Load needs no help to restore a message that is only data, in its shortest encoding.
	if sections > 0 || !m.IsData || !bytes.HasPrefix(m.Body, amqp10.AppendDataPrefix(make([]byte, 0, 8), nil, len(body))) {
		table := len(b) + 4
		b = endLong(appendOriginal(appendHeaders(append(b, 0, 0, 0, 0), m, &p, scheduledDelay(m)), m), table)
		flags |= amqp091.PropertyHeaders
	}
	b = append(b, amqp091.Transient)
	if h.Durable {
		b[len(b)-1] = amqp091.Persistent
	}
	if h.Priority.Set {
		b, flags = append(b, byte(h.Priority.N)), flags|amqp091.PropertyPriority
	}
	text(amqp091.PropertyCorrelationID, idText(p[amqp10.CorrelationID]))
	text(amqp091.PropertyReplyTo, replyQueue(p[amqp10.ReplyTo].Bytes()))
	if h.TTL.Set {
		text(amqp091.PropertyExpiration, strconv.AppendUint(nil, uint64(h.TTL.N), 10))
	}
	text(amqp091.PropertyMessageID, idText(p[amqp10.MessageID]))
	if t := p[amqp10.CreationTime]; t != nil {
		b, flags = be.AppendUint64(b, seconds(t)), flags|amqp091.PropertyTimestamp
	}
	text(amqp091.PropertyType, kind)
	text(amqp091.PropertyUserID, p[amqp10.UserID].Bytes())
	text(amqp091.PropertyAppID, p[amqp10.GroupID].Bytes())
	be.PutUint16(b[start:], uint16(flags))
	if len(b)-start > MaxProperties {
		return nil, nil, errTooLarge
	}
	if err := amqp091.PropertyBytes(b[start:]).Check(); err != nil {
		return nil, nil, amqp10.Errorf(amqp10.ResourceLimitExceeded, "%v", err)
	}
	return b, body, nil
}

// checkTypes refuses properties and keys that would make a consumer's decoder fail.
func checkTypes(m *amqp10.Message, p *amqp10.Properties) error {
	for i, v := range p {
		if v == nil {
			continue
		}
		k, ok := v.Kind(), v.IsText()
		switch i {
		case amqp10.MessageID, amqp10.CorrelationID:
			ok = ok || v.IsInteger() || k == amqp10.UUID || k == amqp10.Binary
		case amqp10.UserID:
			ok = k == amqp10.Binary
		case amqp10.AbsoluteExpiryTime, amqp10.CreationTime:
			ok = k == amqp10.Timestamp
		case amqp10.GroupSequence:
			ok = v.IsInteger()
		}
		if !ok {
			return amqp10.Errorf(amqp10.DecodeError, "field %d of the properties must not have type %s", i+1, k)
		}
	}
	if len(p[amqp10.UserID].Bytes()) > maxShortString {
		return amqp10.Errorf(amqp10.UnauthorizedAccess, "user-id is longer than %d bytes", maxShortString)
	}
	for i, section := range [...]amqp10.Value{m.Application, m.Annotations, m.Footer} {
		for key := range section.Content().Pairs() {
			if !key.IsText() && (i == 0 || !key.IsInteger()) {
				return amqp10.Errorf(amqp10.DecodeError, "message section 0x%x has a key of type %s",
					section.Descriptor(), key.Kind())
			}
		}
	}
	return nil
}

// appendHeaders appends the headers that a consumer of AMQP 0-9-1 sees. delay, unless 0, replaces x-delay.
func appendHeaders(b []byte, m *amqp10.Message, p *amqp10.Properties, delay uint64) []byte {
	if delay > 0 {
		b = AppendField(b, delayHeader, amqp10.Long.Number(delay))
	}
	for key, v := range m.Annotations.Content().Pairs() {
		switch name := key.Bytes(); {
		case string(name) == ccAnnotation:
			b = AppendField(b, "CC", v)
		case string(name) == "x-stream-filter-value" && len(v.Bytes()) == 0: // clients use it for none
		case string(name) == delayHeader && delay > 0:
		case becomesHeader(name):
			b = AppendField(b, name, v)
		}
	}
	for key, v := range m.Application.Content().Pairs() {
		switch name := key.Bytes(); {
		case string(name) == delayHeader && delay > 0:
		case string(name) != "CC" && string(name) != "BCC" && !reserved.Is(name):
			b = AppendField(b, name, v)
		}
	}
	return appendLongID(appendLongID(b, "x-message-id", p[amqp10.MessageID]), CorrelationHeader, p[amqp10.CorrelationID])
}

// appendLongID appends a header for an identifier that does not fit its property.
func appendLongID(b []byte, name string, id amqp10.Value) []byte {
	switch {
	case id.Kind() == amqp10.Binary:
		return appendLong(appendShort(b, name), 'x', id.Bytes())
	case len(id.Bytes()) > maxShortString:
		return AppendField(b, name, id)
	}
	return b
}

// appendOriginal appends the reserved header.
func appendOriginal(b []byte, m *amqp10.Message) []byte {
	b = appendLong(appendShort(b, reserved.AMQP10), 'x', nil)
	start := len(b)
	b = append(append(append(b, m.Annotations...), m.Properties...), m.Application...)
	if m.IsData {
		b = amqp10.AppendDataPrefix(b, m.Body, 0)
	} else {
		b = append(b, nullBody...)
	}
	return endLong(append(b, m.Footer...), start)
}

// idText returns an identifier as text, or nil for a binary one.
func idText(id amqp10.Value) []byte {
	switch u := id.Bytes(); {
	case id.IsText():
		return u
	case id.Kind() == amqp10.UUID:
		return fmt.Appendf(nil, "%s%x-%x-%x-%x-%x", uuidPrefix, u[:4], u[4:6], u[6:8], u[8:10], u[10:])
	case id.IsInteger():
		return strconv.AppendUint(nil, id.Number(), 10)
	}
	return nil
}

// replyQueue returns the queue in an address, or else the whole address.
func replyQueue(address []byte) []byte {
	if escaped, ok := bytes.CutPrefix(address, []byte(queuePrefix)); ok {
		if name, err := url.PathUnescape(string(escaped)); err == nil {
			return []byte(name)
		}
	}
	return address
}
