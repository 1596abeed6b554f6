package amqp091

import (
	"errors"
	"fmt"
	"iter"
	"math"
	"time"
)

// ErrTable is wrapped by every error from encoding, decoding or checking a field table.
var ErrTable = errors.New("field table")

// Limits on a field table.
const (
	MaxTableDepth    = 64     // maximum nesting depth of tables and arrays
	MaxTableElements = 65_536 // maximum number of fields and array elements, including nested ones
)

// Table is a field table in wire format, without its length prefix. Nil is the empty table. If the
// bytes are malformed (see Check), accessors return only the fields before the error.
type Table []byte

// Array is a field array in wire format, without its length prefix.
type Array []byte

// Value is a field value in wire format: a type tag and bytes that alias the table.
type Value struct {
	Tag byte
	Raw []byte // the value's bytes, without any length prefix
}

// Check validates the table, including nested tables and arrays, allocating nothing if it is valid.
// Malformed bytes, an unknown type tag or an exceeded limit produce an error that wraps ErrTable.
func (t Table) Check() error {
	elements := 0
	return check(t, true, 0, &elements)
}

func check(b []byte, named bool, depth int, elements *int) error {
	if depth > MaxTableDepth {
		return fmt.Errorf("%w: nested more than %d deep", ErrTable, MaxTableDepth)
	}
	for len(b) > 0 {
		*elements++
		if *elements > MaxTableElements {
			return fmt.Errorf("%w: more than %d elements", ErrTable, MaxTableElements)
		}
		if named {
			n := 1 + int(b[0])
			if len(b) < n {
				return errTableTruncated
			}
			b = b[n:]
		}
		v, rest, err := nextValue(b)
		if err != nil {
			return err
		}
		if v.Tag == 'F' || v.Tag == 'A' {
			if err := check(v.Raw, v.Tag == 'F', depth+1, elements); err != nil {
				return err
			}
		}
		b = rest
	}
	return nil
}

var errTableTruncated = fmt.Errorf("%w: truncated field", ErrTable)

// nextValue decodes the tagged value at the start of b.
func nextValue(b []byte) (v Value, rest []byte, err error) {
	if len(b) == 0 {
		return v, nil, errTableTruncated
	}
	v.Tag, b = b[0], b[1:]
	width := 0
	switch v.Tag {
	case 'V':
	case 't', 'b', 'B':
		width = 1
	case 's', 'u':
		width = 2
	case 'I', 'i', 'f':
		width = 4
	case 'D':
		width = 5
	case 'l', 'L', 'd', 'T':
		width = 8
	case 'S', 'x', 'A', 'F':
		if len(b) < 4 {
			return v, nil, errTableTruncated
		}
		length := be.Uint32(b)
		if b = b[4:]; uint64(length) > uint64(len(b)) {
			return v, nil, errTableTruncated
		}
		width = int(length)
	default:
		return v, nil, fmt.Errorf("%w: unknown type tag 0x%02x", ErrTable, v.Tag)
	}
	if len(b) < width {
		return v, nil, errTableTruncated
	}
	v.Raw = b[:width:width]
	return v, b[width:], nil
}

// next decodes the table's first field. ok is false if the table is empty or the field is
// malformed.
func (t Table) next() (name []byte, v Value, rest Table, ok bool) {
	if len(t) == 0 || len(t) < 1+int(t[0]) {
		return nil, v, nil, false
	}
	n := 1 + int(t[0])
	v, b, err := nextValue(t[n:])
	return t[1:n:n], v, b, err == nil
}

// All yields the fields in wire order. The names alias the table.
func (t Table) All() iter.Seq2[[]byte, Value] {
	return func(yield func([]byte, Value) bool) {
		for name, v, rest, ok := t.next(); ok; name, v, rest, ok = rest.next() {
			if !yield(name, v) {
				return
			}
		}
	}
}

// Lookup returns the value of the first field with the given name.
func (t Table) Lookup(name string) (v Value, found bool) {
	for n, v := range t.All() {
		if string(n) == name {
			return v, true
		}
	}
	return Value{}, false
}

// All yields the elements in order.
func (a Array) All() iter.Seq[Value] {
	return func(yield func(Value) bool) {
		for b := []byte(a); len(b) > 0; {
			v, rest, err := nextValue(b)
			if err != nil || !yield(v) {
				return
			}
			b = rest
		}
	}
}

// Int returns the value of any integer type as an int64, so that integers of different widths can
// be compared. The tag 'L' is treated as signed.
func (v Value) Int() (n int64, ok bool) {
	switch v.Tag {
	case 'b':
		return int64(int8(v.Raw[0])), true
	case 'B':
		return int64(v.Raw[0]), true
	case 's':
		return int64(int16(be.Uint16(v.Raw))), true
	case 'u':
		return int64(be.Uint16(v.Raw)), true
	case 'I':
		return int64(int32(be.Uint32(v.Raw))), true
	case 'i':
		return int64(be.Uint32(v.Raw)), true
	case 'l', 'L':
		return int64(be.Uint64(v.Raw)), true
	}
	return 0, false
}

// Float returns the value of either floating-point type.
func (v Value) Float() (f float64, ok bool) {
	switch v.Tag {
	case 'f':
		return float64(math.Float32frombits(be.Uint32(v.Raw))), true
	case 'd':
		return math.Float64frombits(be.Uint64(v.Raw)), true
	}
	return 0, false
}

// Bool returns the value of a boolean (tag 't').
func (v Value) Bool() (b, ok bool) { return v.Tag == 't' && v.Raw[0] != 0, v.Tag == 't' }

// Text returns the bytes of a long string (tag 'S'), which need not be UTF-8.
func (v Value) Text() (s []byte, ok bool) {
	if v.Tag != 'S' {
		return nil, false
	}
	return v.Raw, true
}

// Time returns the value of a timestamp (tag 'T').
func (v Value) Time() (t time.Time, ok bool) {
	if v.Tag != 'T' {
		return t, false
	}
	return time.Unix(int64(be.Uint64(v.Raw)), 0).UTC(), true
}

// Table returns the value of a nested table (tag 'F').
func (v Value) Table() (t Table, ok bool) {
	if v.Tag != 'F' {
		return nil, false
	}
	return v.Raw, true
}

// Array returns the value of an array (tag 'A').
func (v Value) Array() (a Array, ok bool) {
	if v.Tag != 'A' {
		return nil, false
	}
	return v.Raw, true
}

var tagNames = map[byte]string{'t': "bool", 'b': "byte", 'B': "unsignedbyte", 's': "short", 'u': "unsignedshort", 'I': "signedint",
	'i': "unsignedint", 'l': "long", 'L': "long", 'f': "float", 'd': "double", 'D': "decimal", 'S': "longstr", 'x': "binary",
	'T': "timestamp", 'A': "array", 'F': "table", 'V': "void"}

// TypeName returns the name that RabbitMQ uses for the value's type in error messages.
func (v Value) TypeName() string { return tagNames[v.Tag] }
