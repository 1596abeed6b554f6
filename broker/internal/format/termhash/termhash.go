package termhash

import (
	"bytes"
	"encoding/binary"
	"math"
	"slices"

	"github.com/warrenmq/warren/protocol/amqp091"
)

// golden is the golden ratio in 32 bits. Each kind of term salts the hash with a multiple of it.
const golden = 0x9e3779b9

// The multiples of golden, by kind of term.
const (
	saltInteger     = 1
	saltEmptyList   = 2
	saltAtom        = 3
	saltTuple       = 9
	saltBigNegative = 10
	saltBigPositive = 11
	saltFloat       = 12
	saltBinary      = 13
)

// emptyListTag is the number that stands for the end of a list.
const emptyListTag = 2

// hash is the state of the computation. Its methods add one term each.
type hash uint32

type field struct {
	name  []byte
	value amqp091.Value
}

// Table returns the hash of a valid field table that is not empty. The order of its top-level
// fields does not matter.
func Table(t amqp091.Table) uint32 {
	var h hash
	fields := fieldsOf(t)
	slices.SortStableFunc(fields, func(a, b field) int { return bytes.Compare(a.name, b.name) })
	h.fields(fields)
	return uint32(h)
}

func fieldsOf(t amqp091.Table) (fields []field) {
	for name, value := range t.All() {
		fields = append(fields, field{name, value})
	}
	return fields
}

func (h *hash) fields(fields []field) {
	for _, f := range fields {
		h.add(3, 0, saltTuple)
		h.binary(f.name)
		h.typed(f.value)
	}
	h.add(emptyListTag, 0, saltEmptyList)
}

// typed adds the name of a value's type, and the value.
func (h *hash) typed(v amqp091.Value) {
	h.atom(v.TypeName())
	switch v.Tag {
	case 'F':
		h.fields(fieldsOf(v.Raw))
	case 'A':
		for element := range amqp091.Array(v.Raw).All() {
			h.add(2, 0, saltTuple)
			h.typed(element)
		}
		h.add(emptyListTag, 0, saltEmptyList)
	case 'S', 'x':
		h.binary(v.Raw)
	case 'V':
		h.atom("undefined")
	case 't':
		if value, _ := v.Bool(); value {
			h.atom("true")
		} else {
			h.atom("false")
		}
	case 'f', 'd':
		f, _ := v.Float()
		bits := math.Float64bits(f)
		h.add(uint32(bits>>32), uint32(bits), saltFloat)
	case 'D':
		h.add(2, 0, saltTuple)
		h.integer(int64(v.Raw[0]))
		h.integer(int64(binary.BigEndian.Uint32(v.Raw[1:])))
	case 'T':
		h.integer(int64(binary.BigEndian.Uint64(v.Raw)))
	default:
		n, _ := v.Int()
		h.integer(n)
	}
}

func (h *hash) integer(n int64) {
	const small = 1 << 27
	switch {
	case n >= small:
		h.add(uint32(n), uint32(n>>32), saltBigPositive)
	case n < -small:
		h.add(uint32(-n), uint32(uint64(-n)>>32), saltBigNegative)
	case n < 0:
		h.add(uint32(-n), 0, saltInteger)
		fallthrough
	default:
		h.add(uint32(n), 0, saltInteger)
	}
}

// atom adds the PJW hash of an ASCII name.
func (h *hash) atom(name string) {
	var sum uint32
	for _, c := range []byte(name) {
		sum = sum<<4 + uint32(c)
		high := sum & 0xf0000000
		sum ^= high>>24 ^ high
	}
	h.add(sum, 0, saltAtom)
}

// binary adds Bob Jenkins's lookup2 hash of data.
func (h *hash) binary(data []byte) {
	a, b, c := uint32(golden), uint32(golden), uint32(*h)+salt(saltBinary)
	if size, word := uint32(len(data)), binary.LittleEndian.Uint32; size > 0 {
		for ; len(data) >= 12; data = data[12:] {
			a, b, c = mix(a+word(data), b+word(data[4:]), c+word(data[8:]))
		}
		var tail [12]byte
		copy(tail[:], data)
		_, _, c = mix(a+word(tail[:]), b+word(tail[4:]), c+word(tail[8:])<<8+size)
	}
	*h = hash(c)
}

func (h *hash) add(x, y, kind uint32) {
	_, _, c := mix(salt(kind)+x, salt(kind)+y, uint32(*h))
	*h = hash(c)
}

func salt(kind uint32) uint32 { return kind * golden }

// mix is the mixing step of lookup2.
func mix(a, b, c uint32) (_, _, _ uint32) {
	for _, shift := range [3][3]uint{{13, 8, 13}, {12, 16, 5}, {3, 10, 15}} {
		a = (a - b - c) ^ c>>shift[0]
		b = (b - c - a) ^ a<<shift[1]
		c = (c - a - b) ^ b>>shift[2]
	}
	return a, b, c
}
