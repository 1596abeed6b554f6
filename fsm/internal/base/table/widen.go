package table

import (
	"encoding/binary"
	"math"
)

// Widened returns the table with each of its integers and floats in 64 bits, which is how they
// arrive from JSON. Nested values are unchanged. It returns b itself if b is malformed.
func Widened(b []byte) []byte {
	var wide []byte
	for rest := b; len(rest) > 0; {
		f, after, ok := cutField(rest)
		if !ok {
			return b
		}
		if x, ok := f.Integer(); ok {
			f.Tag, f.Value = 'l', binary.BigEndian.AppendUint64(nil, uint64(x))
		} else if x, ok := f.Float(); ok && !math.IsNaN(x) { // the bits of a converted NaN depend on the CPU
			f.Tag, f.Value = 'd', binary.BigEndian.AppendUint64(nil, math.Float64bits(x))
		}
		wide, rest = f.Append(wide), after
	}
	return wide
}
