package fsm

import "strconv"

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
)

// propertyAt returns the byte range of a property, including its length prefix. It supports the
// properties up to expiration. For an absent property it returns the empty range where the property
// would be. ok is false if p is malformed up to that point.
func propertyAt(p []byte, flag uint16) (from, to int, ok bool) {
	if len(p) < 2 {
		return 0, 0, len(p) == 0
	}
	flags := big.Uint16(p)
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
		case headersFlag:
			if len(p)-from < 4 || uint64(big.Uint32(p[from:])) > uint64(len(p)) {
				return 0, 0, false
			}
			size = 4 + int(big.Uint32(p[from:]))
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

// Priority returns the priority property. ok is false if there is none.
func Priority(p []byte) (priority uint8, ok bool) {
	if len(p) < 2 || big.Uint16(p)&priorityFlag == 0 {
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
	if len(p) < 2 || big.Uint16(p)&expirationFlag == 0 {
		return 0, "", false
	}
	from, to, ok := propertyAt(p, expirationFlag)
	if !ok || to-from < 1 {
		return 0, "", false
	}
	text = string(p[from+1 : to])
	ms, err := strconv.ParseInt(text, 10, 64)
	if err != nil || ms < 0 || ms > maxPeriod {
		return 0, "", false
	}
	return ms, text, true
}

// ValidExpiration reports whether the encoded properties have a valid expiration or none. An
// invalid expiration would be ignored and the message would never expire, so front ends refuse it.
func ValidExpiration(p []byte) bool {
	if len(p) < 2 || big.Uint16(p)&expirationFlag == 0 {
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
	big.PutUint16(out, big.Uint16(out)&^uint16(expirationFlag))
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
		flags |= big.Uint16(p)
		before, after = p[2:from], p[to:]
	}
	out := make([]byte, 0, 2+len(before)+4+len(table)+len(after))
	out = append(big.AppendUint16(out, flags), before...)
	out = append(big.AppendUint32(out, uint32(len(table))), table...)
	return append(out, after...)
}
