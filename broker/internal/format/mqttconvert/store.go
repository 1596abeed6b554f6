package mqttconvert

import (
	"bytes"
	"strconv"
	"unicode/utf8"

	"github.com/warrenmq/warren/broker/internal/format/convert"
	"github.com/warrenmq/warren/broker/internal/format/reserved"
	"github.com/warrenmq/warren/protocol/amqp091"
	"github.com/warrenmq/warren/protocol/mqtt"
	"github.com/warrenmq/warren/protocol/mqtt/topic"
)

const (
	maxShortString = 255
	maxExpiry      = 315_360_000 // seconds: ten years, the longest valid expiration
	maxSearched    = 512         // bytes of headers that are searched for duplicates without a map
)

var errTooLarge = mqtt.Errorf(mqtt.QuotaExceeded,
	"the properties and their conversion to AMQP 0-9-1 exceed %d bytes", convert.MaxProperties)

// Store appends the stored properties of a decoded PUBLISH or will to b. It ignores the topic, the
// payload, aliases and the will delay. publisher is a valid client ID. Errors are *mqtt.Error.
func Store(b []byte, m *mqtt.Message, publisher string, packetID uint16) ([]byte, error) {
	if len(m.Properties) > convert.MaxProperties {
		return nil, errTooLarge
	}
	var contentType, response, correlation []byte
	var expiry uint64
	start, flags := len(b), amqp091.PropertyHeaders|amqp091.PropertyDeliveryMode
	for id, v := range m.Properties.All() {
		switch id {
		case mqtt.ContentType:
			contentType = v.Bytes
		case mqtt.ResponseTopic:
			response = v.Bytes
		case mqtt.CorrelationData:
			correlation = v.Bytes
		case mqtt.MessageExpiry:
			expiry, flags = uint64(min(v.Uint, maxExpiry)), flags|amqp091.PropertyExpiration
		}
	}
	if b = append(b, 0, 0); isShortString(contentType) {
		b, flags = appendShort(b, contentType), flags|amqp091.PropertyContentType
	}
	table := len(b) + 4
	b = appendReserved(append(b, 0, 0, 0, 0), m, publisher, packetID) // first, so that it is found at once
	visible := len(b)
	if len(response) > 0 {
		b = appendHeader(b, convert.ReplyTopicHeader, 'S', topic.Key(string(response)))
	}
	if len(correlation) > 0 && !isShortString(correlation) {
		b = appendHeader(b, convert.CorrelationHeader, 'x', correlation)
	}
	b = append(endLong(appendUserHeaders(b, visible, m.Properties), table), amqp091.Transient)
	if m.QoS > 0 {
		b[len(b)-1] = amqp091.Persistent
	}
	if isShortString(correlation) {
		b, flags = appendShort(b, correlation), flags|amqp091.PropertyCorrelationID
	}
	if flags&amqp091.PropertyExpiration != 0 {
		b = appendShort(b, strconv.AppendUint(make([]byte, 0, 16), expiry*1000, 10))
	}
	be.PutUint16(b[start:], uint16(flags))
	if len(b)-start > convert.MaxProperties {
		return nil, errTooLarge
	}
	return b, nil
}

// appendUserHeaders adds the user properties with new names to the headers in b[start:]. Of
// duplicates, the broker would act on the first, whereas most clients show the last.
func appendUserHeaders(b []byte, start int, p mqtt.Properties) []byte {
	searched, later := len(b), map[string]bool{}
	for id, v := range p.All() {
		if id != mqtt.UserProperty || len(v.Name) > maxShortString || !isUserHeader(v.Name) || later[string(v.Name)] {
			continue
		}
		if _, found := amqp091.Table(b[start:searched]).Lookup(string(v.Name)); found {
			continue
		}
		if b = appendHeader(b, v.Name, 'S', v.Bytes); len(b)-start <= maxSearched {
			searched = len(b)
		} else {
			later[string(v.Name)] = true
		}
	}
	return b
}

// isUserHeader reports whether a header corresponds to the user property of the same name.
func isUserHeader(name []byte) bool {
	return string(name) != "CC" && string(name) != "BCC" && !reserved.Is(name)
}

func isShortString(b []byte) bool {
	return len(b) > 0 && len(b) <= maxShortString && utf8.Valid(b) && bytes.IndexByte(b, 0) < 0
}

func appendShort[T string | []byte](b []byte, s T) []byte {
	return append(append(b, byte(len(s))), s...)
}

func appendHeader[N, V string | []byte](b []byte, name N, tag byte, value V) []byte {
	return append(be.AppendUint32(append(appendShort(b, name), tag), uint32(len(value))), value...)
}

// endLong fills in the length that precedes index start.
func endLong(b []byte, start int) []byte {
	be.PutUint32(b[start-4:], uint32(len(b)-start))
	return b
}
