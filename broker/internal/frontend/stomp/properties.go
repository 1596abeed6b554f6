package stomp

import (
	"bytes"
	"encoding/binary"
	"math"
	"math/bits"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/warrenmq/warren/broker/internal/format/convert"
	"github.com/warrenmq/warren/broker/internal/format/reserved"
	"github.com/warrenmq/warren/broker/internal/frontend/stomp/frame"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// propertyHeaders names the header of each property, in the order of their encoding.
var propertyHeaders = [...]string{"content-type", "content-encoding", "", "persistent", "priority", "correlation-id",
	"reply-to", "expiration", "amqp-message-id", "timestamp", "type", "user-id", "app-id"}

const deliveryCount = "x-delivery-count"

// propertyOf returns the property that a header stands for, or 0.
func propertyOf(name string) amqp091.Property {
	if i := slices.Index(propertyHeaders[:], name); i >= 0 && name != "" {
		return amqp091.PropertyContentType >> i
	}
	return 0
}

// encodeProperties converts the headers of a SEND. replyTo replaces the value of that header.
func encodeProperties(f *frame.Frame, replyTo string) (_ []byte, err error) {
	b, flags := make([]byte, 2, 32), amqp091.Property(0)
	for i, name := range &propertyHeaders {
		property, before := amqp091.PropertyContentType>>i, len(b)
		switch value, found := f.Lookup(name); {
		case property == amqp091.PropertyHeaders:
			b, err = appendTable(b, f.Headers)
		case !found:
		case property == amqp091.PropertyReplyTo:
			b, err = appendProperty(b, property, name, replyTo)
		default:
			b, err = appendProperty(b, property, name, value)
		}
		if err != nil {
			return nil, err
		}
		if len(b) > before {
			flags |= property
		}
	}
	if len(b) > convert.MaxProperties {
		return nil, refuse("Invalid header", "The stored headers would exceed %d bytes. Put large values in the body.", convert.MaxProperties)
	}
	binary.BigEndian.PutUint16(b, uint16(flags))
	return b, nil
}

func appendProperty(b []byte, property amqp091.Property, name, value string) ([]byte, error) {
	switch property {
	case amqp091.PropertyDeliveryMode:
		if strings.EqualFold(strings.TrimSpace(value), "true") {
			b = append(b, amqp091.Persistent)
		}
		return b, nil
	case amqp091.PropertyPriority:
		if priority, err := strconv.ParseUint(strings.TrimSpace(value), 10, 8); err == nil {
			return append(b, byte(priority)), nil
		}
		return nil, invalidHeader(name, value, "an integer from 0 to 255")
	case amqp091.PropertyTimestamp:
		if seconds, err := strconv.ParseInt(strings.TrimSpace(value), 10, 64); err == nil {
			return binary.BigEndian.AppendUint64(b, uint64(seconds)), nil
		}
		return nil, invalidHeader(name, value, "an integer, such as the seconds since 1970")
	}
	if len(value) > math.MaxUint8 {
		return nil, invalidHeader(name, value, "at most 255 bytes long")
	}
	return append(append(b, byte(len(value))), value...), nil
}

// appendTable appends the headers that belong to the application, or nothing if there are none.
func appendTable(b []byte, headers []frame.Header) (_ []byte, err error) {
	const prefix = 4 // bytes of the table's length
	start := len(b)
	b = append(b, make([]byte, prefix)...)
	for _, h := range headers {
		switch h.Name {
		case "destination", "receipt", "transaction", "content-length":
			continue
		}
		if propertyOf(h.Name) != 0 || reserved.Is([]byte(h.Name)) {
			continue
		}
		if b, err = amqp091.AppendField(b, h.Name, h.Value); err != nil {
			return nil, refuse("Invalid header", "The name of the header %.100q must be at most 255 bytes long.", h.Name)
		}
	}
	if len(b) == start+prefix {
		return b[:start], nil
	}
	binary.BigEndian.PutUint32(b[start:], uint32(len(b)-start-prefix))
	return b, nil
}

// appendHeaders appends the header lines for a message's properties. counted says that the frame
// already has x-delivery-count.
func appendHeaders(b []byte, p amqp091.PropertyBytes, counted bool) []byte {
	for property, value := range p.All() {
		if property == amqp091.PropertyClusterID {
			break
		}
		switch name := propertyHeaders[bits.LeadingZeros16(uint16(property))]; property {
		case amqp091.PropertyHeaders:
			for name, v := range amqp091.Table(value).All() {
				if isDeliverable(name, p) && (!counted || string(name) != deliveryCount) {
					b = appendField(b, name, v)
				}
			}
		case amqp091.PropertyDeliveryMode:
			if value[0] == amqp091.Persistent {
				b = frame.AppendHeader(b, name, "true")
			}
		case amqp091.PropertyPriority:
			b = frame.AppendNumber(b, name, int64(value[0]))
		case amqp091.PropertyTimestamp:
			b = frame.AppendNumber(b, name, int64(binary.BigEndian.Uint64(value)))
		case amqp091.PropertyReplyTo:
			if prefix, _ := cutPrefix(string(value)); prefix == "" || prefix == toTemporary {
				value = append([]byte(toReply), value...)
			}
			fallthrough
		default:
			b = frame.AppendHeader(b, name, value)
		}
	}
	return b
}

// isDeliverable reports whether a client can tell a stored header from those that the broker sets or
// validates. stomp.js trims names, and Spring fails on an empty one.
func isDeliverable(name []byte, p amqp091.PropertyBytes) bool {
	trimmed := string(bytes.TrimFunc(name, func(r rune) bool { return unicode.IsSpace(r) || r == '\uFEFF' }))
	switch trimmed {
	case "", "subscription", "destination", "message-id", "redelivered", "ack", "user-id":
		return false
	}
	property := propertyOf(trimmed)
	return !strings.EqualFold(trimmed, "content-length") && !reserved.Is(name) && (property == 0 || !p.Has(property))
}

// appendField appends a stored header if its type has an obvious form as text.
func appendField(b, name []byte, v amqp091.Value) []byte {
	if text, ok := v.Text(); ok {
		return frame.AppendHeader(b, name, text)
	}
	if number, ok := v.Int(); ok {
		return frame.AppendNumber(b, name, number)
	}
	if t, ok := v.Time(); ok {
		return frame.AppendNumber(b, name, t.Unix())
	}
	if truth, ok := v.Bool(); ok {
		return frame.AppendHeader(b, name, strconv.FormatBool(truth))
	}
	if number, ok := v.Float(); ok {
		return frame.AppendHeader(b, name, strconv.FormatFloat(number, 'g', -1, 8*len(v.Raw)))
	}
	return b
}
