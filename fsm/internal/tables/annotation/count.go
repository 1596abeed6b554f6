package annotation

import "encoding/binary"

// countPrefix starts an unsigned 32-bit field with an empty name, which Merge never returns. The
// images of a Table of counts can therefore share a list with those of a Table of headers.
const countPrefix = "\x00i"

// Count returns the fields of an entry that holds a number instead of headers.
func Count(n uint32) []byte { return binary.BigEndian.AppendUint32([]byte(countPrefix), n) }

// ParseCount returns the number in a result of Count. ok is false for any other fields.
func ParseCount(fields []byte) (n uint32, ok bool) {
	if len(fields) != len(countPrefix)+4 || string(fields[:len(countPrefix)]) != countPrefix {
		return 0, false
	}
	return binary.BigEndian.Uint32(fields[len(countPrefix):]), true
}
