package amqp10

import (
	"encoding/binary"
	"iter"
)

var be = binary.BigEndian

// Kind is the type of a value, whatever its encoding.
type Kind uint8

// The kinds.
const (
	Null Kind = iota + 1
	Bool
	Ubyte
	Ushort
	Uint
	Ulong
	Byte
	Short
	Int
	Long
	Float
	Double
	Decimal
	Char
	Timestamp
	UUID
	Binary
	String
	Symbol
	List
	Map
	Array
	Described
)

// kinds holds each kind's name and constructors. The first constructor can encode all its values.
var kinds = [...]struct{ name, codes string }{
	Null: {"null", "\x40"}, Bool: {"boolean", "\x56\x41\x42"},
	Ubyte: {"ubyte", "\x50"}, Ushort: {"ushort", "\x60"}, Uint: {"uint", "\x70\x52\x43"}, Ulong: {"ulong", "\x80\x53\x44"},
	Byte: {"byte", "\x51"}, Short: {"short", "\x61"}, Int: {"int", "\x71\x54"}, Long: {"long", "\x81\x55"},
	Float: {"float", "\x72"}, Double: {"double", "\x82"}, Decimal: {"decimal", "\x94\x84\x74"},
	Char: {"char", "\x73"}, Timestamp: {"timestamp", "\x83"}, UUID: {"uuid", "\x98"},
	Binary: {"binary", "\xb0\xa0"}, String: {"string", "\xb1\xa1"}, Symbol: {"symbol", "\xb3\xa3"},
	List: {"list", "\xd0\xc0\x45"}, Map: {"map", "\xd1\xc1"}, Array: {"array", "\xf0\xe0"},
	Described: {"described value", "\x00"},
}

// Constructors that are handled individually.
const (
	codeDescribed  = 0x00
	codeNull       = 0x40
	codeTrue       = 0x41
	codeFalse      = 0x42
	codeSmallUlong = 0x53 // of nearly every descriptor
	firstSized     = 0xa0 // constructors from here on are followed by a size
	firstCounted   = 0xc0 // and from here on, also by a count
)

// kindOf is 0 for an unknown constructor.
var kindOf = func() (table [256]Kind) {
	for k := range kinds {
		for _, code := range []byte(kinds[k].codes) {
			table[code] = Kind(k)
		}
	}
	return table
}()

func (k Kind) String() string { return kinds[k].name }

// width returns the bytes of a fixed-width value, or else those of its size and of its count.
func width(code byte) int {
	return int("\x00\x00\x00\x00\x00\x01\x02\x04\x08\x10\x01\x04\x01\x04\x01\x04"[code>>4])
}

func unsigned(b []byte) (n uint64) {
	if len(b) == 4 {
		return uint64(be.Uint32(b))
	}
	for _, x := range b {
		n = n<<8 | uint64(x)
	}
	return n
}

// Value is one encoded value. An empty one is null. Accessors return zero for an unsuitable kind.
type Value []byte

// Kind returns the value's type.
func (v Value) Kind() Kind {
	if len(v) == 0 {
		return Null
	}
	return kindOf[v[0]]
}

// IsInteger reports whether the value is a signed or unsigned integer.
func (v Value) IsInteger() bool { return v.Kind() >= Ubyte && v.Kind() <= Long }

// IsText reports whether the value is a string or a symbol.
func (v Value) IsText() bool { return v.Kind() == String || v.Kind() == Symbol }

// Number returns an integer (a signed one in two's complement), a timestamp's milliseconds, a
// character, the bits of a float or double, or 1 for true.
func (v Value) Number() uint64 {
	switch k := v.Kind(); {
	case k == Null || k == Decimal || k >= UUID:
		return 0
	case v[0] == codeTrue:
		return 1
	case k >= Byte && k <= Long:
		unused := 64 - 8*width(v[0])
		return uint64(int64(unsigned(v[1:])) << unused >> unused)
	}
	return unsigned(v[1:])
}

// Bytes returns the content of a binary, string, symbol or UUID.
func (v Value) Bytes() []byte {
	switch v.Kind() {
	case UUID:
		return v[1:]
	case Binary, String, Symbol:
		return v[1+width(v[0]):]
	}
	return nil
}

// Unwrap returns the parts of a described value. It returns any other value with a null descriptor.
func (v Value) Unwrap() (descriptor, content Value) {
	if v.Kind() != Described {
		return nil, v
	}
	if v[1] == codeSmallUlong {
		return v[1:3], v[3:]
	}
	return next(v[1:])
}

// Content returns the value without its descriptor, if it has one.
func (v Value) Content() Value {
	_, content := v.Unwrap()
	return content
}

// Elements yields the elements of a list or array. An array's are copies, without a descriptor.
func (v Value) Elements() iter.Seq[Value] {
	return func(yield func(Value) bool) {
		count, b := v.items()
		for e := Value(nil); v.Kind() == List && len(b) > 0; {
			if e, b = next(b); !yield(e) {
				return
			}
		}
		if v.Kind() != Array || count == 0 {
			return
		}
		for b[0] == codeDescribed {
			_, b = next(b[1:])
		}
		for code, b := b[0], b[1:]; count > 0; count-- {
			n := extent(code, b)
			if !yield(append(Value{code}, b[:n]...)) {
				return
			}
			b = b[n:]
		}
	}
}

// Pairs yields the keys and values of a map.
func (v Value) Pairs() iter.Seq2[Value, Value] {
	return func(yield func(key, value Value) bool) {
		var key, value Value
		for _, b := v.items(); v.Kind() == Map && len(b) > 0; {
			key, b = next(b)
			if value, b = next(b); !yield(key, value) {
				return
			}
		}
	}
}

// Lookup returns a map's first value whose key is the given string or symbol, or nil.
func (v Value) Lookup(key string) Value {
	for k, value := range v.Pairs() {
		if k.IsText() && string(k.Bytes()) == key {
			return value
		}
	}
	return nil
}

// items returns the count of a list, map or array, and the bytes that follow it.
func (v Value) items() (count uint64, b []byte) {
	if len(v) == 0 || v[0] < firstCounted {
		return 0, nil
	}
	w := width(v[0])
	return unsigned(v[1+w : 1+2*w]), v[1+2*w:]
}

// next splits off the first of one or more valid values.
func next(b []byte) (v Value, rest []byte) {
	for rest = b; rest[0] == codeDescribed; {
		_, rest = next(rest[1:])
	}
	n := len(b) - len(rest) + 1 + int(extent(rest[0], rest[1:]))
	return b[:n:n], b[n:]
}

// extent returns how many bytes of b belong to the value whose constructor precedes them.
func extent(code byte, b []byte) uint64 {
	w := width(code)
	if code < firstSized {
		return uint64(w)
	}
	return uint64(w) + unsigned(b[:w])
}
