package table

import (
	"bytes"
	"encoding/binary"
	"slices"
)

// The CC and BCC header arrays give a message additional routing keys. Both headers are stored as
// published, because a dead-lettered message is routed by the same keys again. BCC is removed when
// the message is read for delivery.

// copyHeaders holds the names CC and BCC as encoded in a field table, with their length prefixes.
var copyHeaders = [...][]byte{[]byte("\x02CC"), []byte("\x03BCC")}

// MayHaveCC reports, without decoding the properties, whether they might contain a CC or BCC
// header.
func MayHaveCC(properties []byte) bool {
	return HasHeaders(properties) && (bytes.Contains(properties, copyHeaders[0]) || bytes.Contains(properties, copyHeaders[1]))
}

// AppendCC appends the strings in the CC and BCC headers to keys and returns the sorted list
// without duplicates. Elements that are not strings are skipped.
func AppendCC(keys []string, properties []byte) []string {
	fields := Headers(properties, nil)
	for _, header := range copyHeaders {
		keys = append(keys, Strings(Find(fields, string(header[1:])))...)
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}

// WithoutBCC returns the properties without the BCC header. It copies them only if there is one.
func WithoutBCC(properties []byte) []byte {
	if !HasHeaders(properties) || !bytes.Contains(properties, copyHeaders[1]) {
		return properties
	}
	from, to, ok := headersAt(properties)
	if !ok {
		return properties
	}
	out := slices.Grow([]byte(nil), len(properties))
	out = append(out, properties[:from]...)
	for rest := properties[from:to]; len(rest) > 0; {
		f, after, ok := cutField(rest)
		if !ok {
			out = append(out, rest...)
			break
		}
		if f.Name != "BCC" {
			out = append(out, rest[:len(rest)-len(after)]...)
		}
		rest = after
	}
	if len(out) == to {
		return properties
	}
	binary.BigEndian.PutUint32(out[from-4:], uint32(len(out)-from))
	return append(out, properties[to:]...)
}

// InvalidCC returns the CC or BCC header if it is not an array, checking CC first, and otherwise
// nil.
func InvalidCC(properties []byte) *Field {
	if !MayHaveCC(properties) {
		return nil
	}
	fields := Headers(properties, nil)
	for _, header := range copyHeaders {
		if f := Find(fields, string(header[1:])); f != nil && f.Tag != 'A' {
			return f
		}
	}
	return nil
}
