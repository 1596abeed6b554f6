package table

import (
	"encoding/binary"
	"strconv"
)

// The property flags of the AMQP 0-9-1 basic class, in the order in which the properties are
// encoded.
const (
	contentTypeFlag     = 1 << 15
	contentEncodingFlag = 1 << 14
	headersFlag         = 1 << 13
	deliveryModeFlag    = 1 << 12
	priorityFlag        = 1 << 11
	correlationIDFlag   = 1 << 10
	replyToFlag         = 1 << 9
	expirationFlag      = 1 << 8
	messageIDFlag       = 1 << 7
	timestampFlag       = 1 << 6
	userIDFlag          = 1 << 4
)

// MaxExpiration is the longest valid expiration: ten years in ms.
const MaxExpiration = 315_360_000_000

// propertyAt returns the byte range of a property, including its length prefix. It supports the
// properties up to user-id. For an absent property it returns the empty range where the property
// would be. ok is false if p is malformed up to that point.
func propertyAt(p []byte, flag uint16) (from, to int, ok bool) {
	if len(p) < 2 {
		return 0, 0, len(p) == 0
	}
	flags := binary.BigEndian.Uint16(p)
	to = 2
	for f := uint16(contentTypeFlag); f >= flag; f >>= 1 {
		from = to
		if flags&f == 0 {
			continue
		}
		var size int
		switch f {
		case deliveryModeFlag, priorityFlag:
			size = 1
		case timestampFlag:
			size = 8
		case headersFlag:
			if len(p)-from < 4 || uint64(binary.BigEndian.Uint32(p[from:])) > uint64(len(p)) {
				return 0, 0, false
			}
			size = 4 + int(binary.BigEndian.Uint32(p[from:]))
		default:
			if len(p) == from {
				return 0, 0, false
			}
			size = 1 + int(p[from])
		}
		if to = from + size; to > len(p) {
			return 0, 0, false
		}
	}
	return from, to, true
}

// CorrelationID returns the correlation-id property, or nil if there is none.
func CorrelationID(p []byte) []byte { return shortString(p, correlationIDFlag) }

// MessageID returns the message-id property, or nil if there is none.
func MessageID(p []byte) []byte { return shortString(p, messageIDFlag) }

// UserID returns the user-id property, or nil if there is none.
func UserID(p []byte) []byte { return shortString(p, userIDFlag) }

func shortString(p []byte, flag uint16) []byte {
	if from, to, ok := propertyAt(p, flag); ok && from < to {
		return p[from+1 : to]
	}
	return nil
}

// EncodedTimestamp returns the eight bytes of the timestamp property, or none if it is absent.
func EncodedTimestamp(p []byte) []byte {
	from, to, _ := propertyAt(p, timestampFlag)
	return p[from:to]
}

// Priority returns the priority property. ok is false if there is none.
func Priority(p []byte) (priority uint8, ok bool) {
	if len(p) < 2 || binary.BigEndian.Uint16(p)&priorityFlag == 0 {
		return 0, false
	}
	from, to, ok := propertyAt(p, priorityFlag)
	if !ok || to-from != 1 {
		return 0, false
	}
	return p[from], true
}

// Expiration returns the expiration property in ms and as the original text. ok is false if it is
// absent or invalid.
func Expiration(p []byte) (ms int64, text string, ok bool) {
	if len(p) < 2 || binary.BigEndian.Uint16(p)&expirationFlag == 0 {
		return 0, "", false
	}
	from, to, ok := propertyAt(p, expirationFlag)
	if !ok || to-from < 1 {
		return 0, "", false
	}
	text = string(p[from+1 : to])
	ms, err := strconv.ParseInt(text, 10, 64)
	if err != nil || ms < 0 || ms > MaxExpiration {
		return 0, "", false
	}
	return ms, text, true
}

// HasValidExpiration reports whether the expiration property is valid or absent.
func HasValidExpiration(p []byte) bool {
	if len(p) < 2 || binary.BigEndian.Uint16(p)&expirationFlag == 0 {
		return true
	}
	_, _, ok := Expiration(p)
	return ok
}

// WithoutExpiration returns the properties without the expiration. It copies p only if the property
// is present.
func WithoutExpiration(p []byte) []byte {
	from, to, ok := propertyAt(p, expirationFlag)
	if !ok || from == to {
		return p
	}
	out := append(append(make([]byte, 0, len(p)), p[:from]...), p[to:]...)
	binary.BigEndian.PutUint16(out, binary.BigEndian.Uint16(out)&^uint16(expirationFlag))
	return out
}

// WithHeaders returns a copy of the properties with the headers replaced by the given table.
// Malformed properties are returned unchanged.
func WithHeaders(p, table []byte) []byte {
	from, to, ok := propertyAt(p, headersFlag)
	if !ok {
		return p
	}
	flags := uint16(headersFlag)
	var before, after []byte
	if len(p) >= 2 {
		flags |= binary.BigEndian.Uint16(p)
		before, after = p[2:from], p[to:]
	}
	out := make([]byte, 0, 2+len(before)+4+len(table)+len(after))
	out = append(binary.BigEndian.AppendUint16(out, flags), before...)
	out = append(binary.BigEndian.AppendUint32(out, uint32(len(table))), table...)
	return append(out, after...)
}

// headersAt returns the byte range of the header fields in non-empty properties. Without headers it
// returns the empty range where they would be. ok is false if p is malformed up to that point.
func headersAt(p []byte) (from, to int, ok bool) {
	if len(p) < 2 {
		return 0, 0, false
	}
	flags, at := binary.BigEndian.Uint16(p), 2
	for _, flag := range [...]uint16{contentTypeFlag, contentEncodingFlag} {
		if flags&flag == 0 {
			continue
		}
		if len(p) == at || len(p) < at+1+int(p[at]) {
			return 0, 0, false
		}
		at += 1 + int(p[at])
	}
	if flags&headersFlag == 0 {
		return at, at, true
	}
	if len(p) < at+4 || uint64(binary.BigEndian.Uint32(p[at:])) > uint64(len(p)-at-4) {
		return 0, 0, false
	}
	return at + 4, at + 4 + int(binary.BigEndian.Uint32(p[at:])), true
}

// HeadersAndMode returns the encoded headers and the delivery mode, which is 0 if absent. ok is
// false if p is malformed up to that point.
func HeadersAndMode(p []byte) (table []byte, mode byte, ok bool) {
	if len(p) == 0 {
		return nil, 0, true
	}
	from, to, ok := headersAt(p)
	if !ok {
		return nil, 0, false
	}
	if binary.BigEndian.Uint16(p)&deliveryModeFlag == 0 {
		return p[from:to], 0, true
	}
	if len(p) == to {
		return p[from:to], 0, false
	}
	return p[from:to], p[to], true
}

// Headers appends the header fields of encoded properties to into, up to the first malformed one.
func Headers(properties []byte, into []Field) []Field {
	table, _, _ := HeadersAndMode(properties)
	fields, _ := Parse(table, into)
	return fields
}

// IsTransient reports whether a message with these properties is not persistent, and so may be
// dropped when the whole cluster restarts. Malformed properties count as persistent.
func IsTransient(properties []byte) bool {
	_, mode, ok := HeadersAndMode(properties)
	return ok && mode != 2
}

// Header looks up one header in encoded properties without allocating.
func Header(properties []byte, name string) (tag byte, value []byte, ok bool) {
	if len(properties) == 0 {
		return 0, nil, false
	}
	from, to, ok := headersAt(properties)
	if !ok {
		return 0, nil, false
	}
	for table := properties[from:to]; len(table) > 0; {
		n := 1 + int(table[0])
		if len(table) < n {
			return 0, nil, false
		}
		found := string(table[1:n]) == name
		tag, value, rest, ok := CutValue(table[n:])
		if !ok || found {
			return tag, value, ok
		}
		table = rest
	}
	return 0, nil, false
}

// HasHeaders reports whether the encoded properties contain a header table.
func HasHeaders(properties []byte) bool {
	return len(properties) > 2 && properties[0]&(headersFlag>>8) != 0
}
