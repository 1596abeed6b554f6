package wire

import (
	"encoding/binary"
	"unsafe"
)

// AppendUint appends an unsigned integer.
func AppendUint(b []byte, v uint64) []byte {
	switch {
	case v < 1<<7:
		return append(b, byte(v))
	case v < 1<<8:
		return append(b, 0xcc, byte(v))
	case v < 1<<16:
		return append(b, 0xcd, byte(v>>8), byte(v))
	case v < 1<<32:
		return binary.BigEndian.AppendUint32(append(b, 0xce), uint32(v))
	}
	return binary.BigEndian.AppendUint64(append(b, 0xcf), v)
}

// UintSize returns the number of bytes that AppendUint appends for v.
func UintSize(v uint64) int {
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

// StringSize returns the number of bytes that AppendString appends for a string of n bytes.
func StringSize(n int) int {
	if n < 32 {
		return 1 + n
	}
	return BinSize(n)
}

// BinSize returns the number of bytes that AppendBin appends for n bytes.
func BinSize(n int) int {
	switch {
	case n < 1<<8:
		return 2 + n
	case n < 1<<16:
		return 3 + n
	}
	return 5 + n
}

// AppendBool appends a boolean.
func AppendBool(b []byte, v bool) []byte {
	if v {
		return append(b, 0xc3)
	}
	return append(b, 0xc2)
}

// AppendArray appends the header of an array of n elements.
func AppendArray(b []byte, n int) []byte {
	switch {
	case n < 16:
		return append(b, 0x90|byte(n))
	case n < 1<<16:
		return append(b, 0xdc, byte(n>>8), byte(n))
	}
	return binary.BigEndian.AppendUint32(append(b, 0xdd), uint32(n))
}

// AppendString appends a string.
func AppendString(b []byte, s string) []byte {
	switch n := len(s); {
	case n < 32:
		b = append(b, 0xa0|byte(n))
	case n < 1<<8:
		b = append(b, 0xd9, byte(n))
	case n < 1<<16:
		b = append(b, 0xda, byte(n>>8), byte(n))
	default:
		b = binary.BigEndian.AppendUint32(append(b, 0xdb), uint32(n))
	}
	return append(b, s...)
}

// AppendBin appends a byte slice.
func AppendBin(b, v []byte) []byte {
	switch n := len(v); {
	case n < 1<<8:
		b = append(b, 0xc4, byte(n))
	case n < 1<<16:
		b = append(b, 0xc5, byte(n>>8), byte(n))
	default:
		b = binary.BigEndian.AppendUint32(append(b, 0xc6), uint32(n))
	}
	return append(b, v...)
}

// Decoder reads the values that the Append functions write. It rejects any encoding that is not the
// shortest, so every value has exactly one valid form. After the first error, Failed is true and
// all reads return zero values. Returned strings and slices alias the input.
type Decoder struct {
	b   []byte
	bad bool
}

// NewDecoder returns a decoder that reads b.
func NewDecoder(b []byte) Decoder { return Decoder{b: b} }

// Len returns the number of unread bytes.
func (d *Decoder) Len() int { return len(d.b) }

// Failed reports whether a read has failed or Fail was called.
func (d *Decoder) Failed() bool { return d.bad }

// Fail marks the input as invalid and discards the rest of it.
func (d *Decoder) Fail() { d.bad, d.b = true, nil }

// Take reads n raw bytes.
func (d *Decoder) Take(n uint64) []byte {
	if n > uint64(len(d.b)) {
		d.Fail()
		return nil
	}
	v := d.b[:n:n]
	d.b = d.b[n:]
	return v
}

// Byte reads one raw byte.
func (d *Decoder) Byte() byte {
	if len(d.b) == 0 {
		d.Fail()
		return 0
	}
	v := d.b[0]
	d.b = d.b[1:]
	return v
}

// number reads an unsigned big-endian integer of n bytes.
func (d *Decoder) number(n uint64) (v uint64) {
	for _, x := range d.Take(n) {
		v = v<<8 | uint64(x)
	}
	return v
}

// Uint reads an unsigned integer.
func (d *Decoder) Uint() uint64 {
	switch x := d.Byte(); {
	case x < 0x80:
		return uint64(x)
	case x == 0xcc:
		return d.atLeast(1<<7, d.number(1))
	case x >= 0xcd && x <= 0xcf:
		n := uint64(1) << (x - 0xcc)
		return d.atLeast(1<<(4*n), d.number(n))
	}
	d.Fail()
	return 0
}

// atLeast fails the decoder if v is below minimum, which means that v has a shorter encoding.
func (d *Decoder) atLeast(minimum, v uint64) uint64 {
	if v < minimum {
		d.Fail()
		return 0
	}
	return v
}

// Fixed reads an unsigned integer that is always encoded with the given type marker and width.
func (d *Decoder) Fixed(head byte, width uint64) uint64 {
	if d.Byte() != head {
		d.Fail()
	}
	return d.number(width)
}

// Uint32 reads an unsigned integer that must fit in 32 bits.
func (d *Decoder) Uint32() uint32 {
	v := d.Uint()
	if v > 1<<32-1 {
		d.Fail()
	}
	return uint32(v)
}

// Bool reads a boolean.
func (d *Decoder) Bool() bool {
	x := d.Byte()
	if x != 0xc2 && x != 0xc3 {
		d.Fail()
	}
	return x == 0xc3
}

// Array reads an array header and returns the number of elements.
func (d *Decoder) Array() uint64 {
	switch x := d.Byte(); {
	case x&0xf0 == 0x90:
		return uint64(x & 0x0f)
	case x == 0xdc:
		return d.atLeast(16, d.number(2))
	case x == 0xdd:
		return d.atLeast(1<<16, d.number(4))
	}
	d.Fail()
	return 0
}

// ExpectArray reads an array header and fails the decoder unless the array has n elements.
func (d *Decoder) ExpectArray(n uint64) {
	if d.Array() != n {
		d.Fail()
	}
}

// Str reads a string.
func (d *Decoder) Str() string {
	var b []byte
	switch x := d.Byte(); {
	case x&0xe0 == 0xa0:
		b = d.Take(uint64(x & 0x1f))
	case x == 0xd9:
		b = d.Take(d.atLeast(32, d.number(1)))
	case x == 0xda:
		b = d.Take(d.atLeast(1<<8, d.number(2)))
	case x == 0xdb:
		b = d.Take(d.atLeast(1<<16, d.number(4)))
	default:
		d.Fail()
	}
	return unsafe.String(unsafe.SliceData(b), len(b))
}

// Bin reads a byte slice.
func (d *Decoder) Bin() []byte {
	switch d.Byte() {
	case 0xc4:
		return d.Take(d.number(1))
	case 0xc5:
		return d.Take(d.atLeast(1<<8, d.number(2)))
	case 0xc6:
		return d.Take(d.atLeast(1<<16, d.number(4)))
	}
	d.Fail()
	return nil
}
