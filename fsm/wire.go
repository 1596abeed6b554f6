package fsm

import (
	"encoding/binary"
	"math/bits"
	"unsafe"
)

var big = binary.BigEndian

func appendUint(b []byte, v uint64) []byte {
	switch {
	case v < 1<<7:
		return append(b, byte(v))
	case v < 1<<8:
		return append(b, 0xcc, byte(v))
	case v < 1<<16:
		return append(b, 0xcd, byte(v>>8), byte(v))
	case v < 1<<32:
		return big.AppendUint32(append(b, 0xce), uint32(v))
	}
	return big.AppendUint64(append(b, 0xcf), v)
}

// UintSize returns the number of bytes that AppendUint appends for v.
func uintSize(v uint64) int {
	switch {
	case v < 1<<7:
		return 1
	case v < 1<<8:
		return 2
	case v < 1<<16:
		return 3
	case v < 1<<32:
		return 5
	}
	return 9
}

func stringSize(n int) int {
	if n < 32 {
		return 1 + n
	}
	return binSize(n)
}

func binSize(n int) int {
	switch {
	case n < 1<<8:
		return 2 + n
	case n < 1<<16:
		return 3 + n
	}
	return 5 + n
}

func appendBool(b []byte, v bool) []byte {
	if v {
		return append(b, 0xc3)
	}
	return append(b, 0xc2)
}

func appendArray(b []byte, n int) []byte {
	switch {
	case n < 16:
		return append(b, 0x90|byte(n))
	case n < 1<<16:
		return append(b, 0xdc, byte(n>>8), byte(n))
	}
	return big.AppendUint32(append(b, 0xdd), uint32(n))
}

func appendString(b []byte, s string) []byte {
	switch n := len(s); {
	case n < 32:
		b = append(b, 0xa0|byte(n))
	case n < 1<<8:
		b = append(b, 0xd9, byte(n))
	case n < 1<<16:
		b = append(b, 0xda, byte(n>>8), byte(n))
	default:
		b = big.AppendUint32(append(b, 0xdb), uint32(n))
	}
	return append(b, s...)
}

func appendBin(b, v []byte) []byte {
	switch n := len(v); {
	case n < 1<<8:
		b = append(b, 0xc4, byte(n))
	case n < 1<<16:
		b = append(b, 0xc5, byte(n>>8), byte(n))
	default:
		b = big.AppendUint32(append(b, 0xc6), uint32(n))
	}
	return append(b, v...)
}

func appendSession(b []byte, s Session) []byte { return appendUint(appendUint(b, s.Term), s.Number) }

// appendRuns encodes ascending, disjoint runs as a msgpack bin of uvarint pairs: the gap to the
// previous run, and the run's length minus one.
func appendRuns(b []byte, runs []Run) []byte {
	size, after := 0, uint64(0)
	for _, r := range runs {
		size += uvarintLen(r.From-after) + uvarintLen(r.To-r.From)
		after = r.To
	}
	b = big.AppendUint32(append(b, 0xc6), uint32(size))
	after = 0
	for _, r := range runs {
		b = binary.AppendUvarint(b, r.From-after)
		b = binary.AppendUvarint(b, r.To-r.From)
		after = r.To
	}
	return b
}

func uvarintLen(v uint64) int { return (bits.Len64(v|1) + 6) / 7 }

// Decoder reads the values that the Append functions write. It rejects any encoding that is not the
// shortest, so every value has exactly one valid form. After the first error, Failed is true and
// all reads return zero values. Returned strings and slices alias the input.
type decoder struct {
	b   []byte
	bad bool
}

func (d *decoder) fail() { d.bad, d.b = true, nil }

func (d *decoder) take(n uint64) []byte {
	if n > uint64(len(d.b)) {
		d.fail()
		return nil
	}
	v := d.b[:n:n]
	d.b = d.b[n:]
	return v
}

func (d *decoder) byte() byte {
	if len(d.b) == 0 {
		d.fail()
		return 0
	}
	v := d.b[0]
	d.b = d.b[1:]
	return v
}

// number reads an unsigned big-endian integer of n bytes.
func (d *decoder) number(n uint64) (v uint64) {
	for _, x := range d.take(n) {
		v = v<<8 | uint64(x)
	}
	return v
}

func (d *decoder) uint() uint64 {
	switch x := d.byte(); {
	case x < 0x80:
		return uint64(x)
	case x == 0xcc:
		return d.atLeast(1<<7, d.number(1))
	case x >= 0xcd && x <= 0xcf:
		n := uint64(1) << (x - 0xcc)
		return d.atLeast(1<<(4*n), d.number(n))
	}
	d.fail()
	return 0
}

// atLeast fails the decoder if v is below minimum, which means that v has a shorter encoding.
func (d *decoder) atLeast(minimum, v uint64) uint64 {
	if v < minimum {
		d.fail()
		return 0
	}
	return v
}

// Fixed reads an unsigned integer that is always encoded with the given type marker and width.
func (d *decoder) fixed(head byte, width uint64) uint64 {
	if d.byte() != head {
		d.fail()
	}
	return d.number(width)
}

func (d *decoder) uint32() uint32 {
	v := d.uint()
	if v > 1<<32-1 {
		d.fail()
	}
	return uint32(v)
}

func (d *decoder) bool() bool {
	x := d.byte()
	if x != 0xc2 && x != 0xc3 {
		d.fail()
	}
	return x == 0xc3
}

func (d *decoder) array() uint64 {
	switch x := d.byte(); {
	case x&0xf0 == 0x90:
		return uint64(x & 0x0f)
	case x == 0xdc:
		return d.atLeast(16, d.number(2))
	case x == 0xdd:
		return d.atLeast(1<<16, d.number(4))
	}
	d.fail()
	return 0
}

// ExpectArray reads an array header and fails the decoder unless the array has n elements.
func (d *decoder) want(n uint64) {
	if d.array() != n {
		d.fail()
	}
}

func (d *decoder) string() string {
	var b []byte
	switch x := d.byte(); {
	case x&0xe0 == 0xa0:
		b = d.take(uint64(x & 0x1f))
	case x == 0xd9:
		b = d.take(d.atLeast(32, d.number(1)))
	case x == 0xda:
		b = d.take(d.atLeast(1<<8, d.number(2)))
	case x == 0xdb:
		b = d.take(d.atLeast(1<<16, d.number(4)))
	default:
		d.fail()
	}
	return unsafe.String(unsafe.SliceData(b), len(b))
}

func (d *decoder) bin() []byte {
	switch d.byte() {
	case 0xc4:
		return d.take(d.number(1))
	case 0xc5:
		return d.take(d.atLeast(1<<8, d.number(2)))
	case 0xc6:
		return d.take(d.atLeast(1<<16, d.number(4)))
	}
	d.fail()
	return nil
}

func (d *decoder) session() Session { return Session{Term: d.uint(), Number: d.uint()} }

// runs decodes the output of appendRuns and appends the runs to into.
func (d *decoder) runs(into []Run) []Run {
	b, after, start := d.take(d.fixed(0xc6, 4)), uint64(0), len(into)
	for len(b) > 0 {
		gap, n := binary.Uvarint(b)
		if n <= 0 {
			d.fail()
			return into
		}
		length, m := binary.Uvarint(b[n:])
		from := after + gap
		to := from + length
		if m <= 0 || from < after || to < from || gap == 0 && len(into) > start || n+m != uvarintLen(gap)+uvarintLen(length) {
			d.fail()
			return into
		}
		into, after, b = append(into, Run{from, to}), to, b[n+m:]
	}
	return into
}
