package fsm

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

func HasHeaders(properties []byte) bool {
	return len(properties) > 2 && properties[0]&(headersFlag>>8) != 0
}

// MayHaveCC reports, without decoding the properties, whether they might contain a CC or BCC
// header.
func MayHaveCC(properties []byte) bool {
	return HasHeaders(properties) && (bytes.Contains(properties, copyHeaders[0]) || bytes.Contains(properties, copyHeaders[1]))
}

// CheckProperties returns the refusal that a publish with these properties would get, or an OK
// result. A CC or BCC header must be an array. The check takes nanoseconds if neither is present.
func CheckProperties(properties []byte) Result {
	if !MayHaveCC(properties) {
		return Result{}
	}
	fields := Headers(properties, nil)
	for _, header := range copyHeaders {
		if f := Find(fields, string(header[1:])); f != nil && f.Tag != 'A' {
			return refuse(PreconditionFailed, `invalid message: {unacceptable_type_in_header,"%s",%s}`, f.Name, typeNames[f.Tag])
		}
	}
	return Result{}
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

// Strings returns the string elements of an array field, or nil if f is nil or not an array.
func Strings(f *Field) (texts []string) {
	if f == nil || f.Tag != 'A' {
		return nil
	}
	for rest := f.Value; len(rest) > 0; {
		tag, value, after, ok := CutValue(rest)
		if !ok {
			break
		}
		if tag == 'S' {
			texts = append(texts, string(value))
		}
		rest = after
	}
	return texts
}

// StripBCC returns the properties without the BCC header, which only the broker may see. It returns
// the same slice if there is no such header, and a copy otherwise. Read and Get already strip the
// header; callers must do so for a message that is returned to its publisher.
func StripBCC(properties []byte) []byte {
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
