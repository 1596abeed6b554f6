// Package tabletest encodes field tables and message properties for tests.
package tabletest

import (
	"encoding/binary"
	"fmt"
)

// Encode encodes name and value pairs as a field table. A nil value is encoded as void.
func Encode(pairs ...any) (b []byte) {
	for i := 0; i+1 < len(pairs); i += 2 {
		name := pairs[i].(string)
		b = append(append(b, byte(len(name))), name...)
		switch v := pairs[i+1].(type) {
		case nil:
			b = append(b, 'V')
		case string:
			b = append(binary.BigEndian.AppendUint32(append(b, 'S'), uint32(len(v))), v...)
		case int32:
			b = binary.BigEndian.AppendUint32(append(b, 'I'), uint32(v))
		case int64:
			b = binary.BigEndian.AppendUint64(append(b, 'l'), uint64(v))
		case int8:
			b = append(b, 'b', byte(v))
		case bool:
			b = append(b, 't', map[bool]byte{true: 1}[v])
		default:
			panic(fmt.Sprintf("%T", v))
		}
	}
	return b
}

// Properties encodes message properties with optional headers and an optional delivery mode.
func Properties(headers []byte, mode byte) []byte {
	b := []byte{0, 0}
	if headers != nil {
		b[0] |= 1 << 5
		b = append(binary.BigEndian.AppendUint32(b, uint32(len(headers))), headers...)
	}
	if mode != 0 {
		b[0] |= 1 << 4
		b = append(b, mode)
	}
	return b
}

// Array encodes a table field with the given name whose value is an array.
func Array(name string, values ...any) []byte {
	var elements []byte
	for _, v := range values {
		elements = append(elements, Encode("", v)[1:]...)
	}
	b := append([]byte{byte(len(name))}, name...)
	return append(binary.BigEndian.AppendUint32(append(b, 'A'), uint32(len(elements))), elements...)
}
