package table

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"strings"
)

// Field is one field of an AMQP field table. Value aliases the encoded table.
type Field struct {
	Name  string
	Tag   byte
	Value []byte // wire encoding, without a length prefix
}

// typeNames maps type tags to the names used in RabbitMQ's error texts.
var typeNames = map[byte]string{'t': "bool", 'b': "byte", 'B': "unsignedbyte", 's': "short", 'u': "unsignedshort",
	'I': "signedint", 'i': "unsignedint", 'l': "long", 'L': "long", 'f': "float", 'd': "double", 'D': "decimal", 'S': "longstr",
	'A': "array", 'F': "table", 'T': "timestamp", 'V': "void", 'x': "binary"}

// TypeName returns RabbitMQ's name for the type of the field.
func (f *Field) TypeName() string { return typeNames[f.Tag] }

// fixedWidth returns the size in bytes of a value with the given tag, or -1 if the value has a
// length prefix. It returns false for an unknown tag.
func fixedWidth(tag byte) (int, bool) {
	switch tag {
	case 'V':
		return 0, true
	case 't', 'b', 'B':
		return 1, true
	case 's', 'u':
		return 2, true
	case 'I', 'i', 'f':
		return 4, true
	case 'D':
		return 5, true
	case 'l', 'L', 'd', 'T':
		return 8, true
	case 'S', 'A', 'F', 'x':
		return -1, true
	}
	return 0, false
}

// Parse appends the fields of b, a table without its length prefix, to into. ok is false if b is
// malformed. Nested arrays and tables are not parsed.
func Parse(b []byte, into []Field) (fields []Field, ok bool) {
	for len(b) > 0 {
		f, rest, ok := cutField(b)
		if !ok {
			return into, false
		}
		into, b = append(into, f), rest
	}
	return into, true
}

// Count returns the number of fields of b, up to the first malformed one.
func Count(b []byte) (n int) {
	for len(b) > 0 && len(b) > 1+int(b[0]) {
		_, _, rest, ok := CutValue(b[1+int(b[0]):])
		if !ok {
			break
		}
		n, b = n+1, rest
	}
	return n
}

// cutField splits the first field off an encoded table.
func cutField(b []byte) (f Field, rest []byte, ok bool) {
	if len(b) == 0 || len(b) < 1+int(b[0]) {
		return Field{}, nil, false
	}
	n := 1 + int(b[0])
	f.Name = string(b[1:n])
	f.Tag, f.Value, rest, ok = CutValue(b[n:])
	return f, rest, ok
}

// CutValue splits the first tagged value off an encoded array.
func CutValue(b []byte) (tag byte, value, rest []byte, ok bool) {
	if len(b) == 0 {
		return 0, nil, nil, false
	}
	tag, b = b[0], b[1:]
	width, known := fixedWidth(tag)
	if width < 0 {
		if len(b) < 4 || uint64(binary.BigEndian.Uint32(b)) > uint64(len(b)-4) {
			return 0, nil, nil, false
		}
		width, b = int(binary.BigEndian.Uint32(b)), b[4:]
	}
	if !known || len(b) < width {
		return 0, nil, nil, false
	}
	return tag, b[:width:width], b[width:], true
}

// Append appends the encoded field to table.
func (f *Field) Append(table []byte) []byte {
	table = append(append(append(table, byte(len(f.Name))), f.Name...), f.Tag)
	if width, _ := fixedWidth(f.Tag); width < 0 {
		table = binary.BigEndian.AppendUint32(table, uint32(len(f.Value)))
	}
	return append(table, f.Value...)
}

// AppendText appends a long-string field to table.
func AppendText(table []byte, name, text string) []byte {
	return (&Field{Name: name, Tag: 'S', Value: []byte(text)}).Append(table)
}

// AppendLong appends a 64-bit integer field to table.
func AppendLong(table []byte, name string, x int64) []byte {
	return (&Field{Name: name, Tag: 'l', Value: binary.BigEndian.AppendUint64(nil, uint64(x))}).Append(table)
}

// Integer returns the value of a field of any integer type.
func (f *Field) Integer() (int64, bool) {
	switch f.Tag {
	case 'b':
		return int64(int8(f.Value[0])), true
	case 'B':
		return int64(f.Value[0]), true
	case 's':
		return int64(int16(binary.BigEndian.Uint16(f.Value))), true
	case 'u':
		return int64(binary.BigEndian.Uint16(f.Value)), true
	case 'I':
		return int64(int32(binary.BigEndian.Uint32(f.Value))), true
	case 'i':
		return int64(binary.BigEndian.Uint32(f.Value)), true
	case 'l', 'L': // RabbitMQ treats both as signed
		return int64(binary.BigEndian.Uint64(f.Value)), true
	}
	return 0, false
}

// Float returns the value of a float or double field.
func (f *Field) Float() (float64, bool) {
	switch f.Tag {
	case 'f':
		return float64(math.Float32frombits(binary.BigEndian.Uint32(f.Value))), true
	case 'd':
		return math.Float64frombits(binary.BigEndian.Uint64(f.Value)), true
	}
	return 0, false
}

// Equal compares two values. Integers of any width compare by value, as do floats of any width and
// booleans. All other types must have the same tag and bytes.
func (f *Field) Equal(g *Field) bool {
	if x, ok := f.Integer(); ok {
		y, ok := g.Integer()
		return ok && x == y
	}
	if x, ok := f.Float(); ok {
		y, ok := g.Float()
		return ok && x == y
	}
	if f.Tag == 't' && g.Tag == 't' {
		return f.Value[0] == 0 == (g.Value[0] == 0)
	}
	return f.Tag == g.Tag && bytes.Equal(f.Value, g.Value)
}

// DescribeBoth formats two differing arguments as RabbitMQ's errors do: the bare values if both are
// present, and otherwise "none" and the other value with its type.
func DescribeBoth(a, b *Field) (string, string) {
	if a != nil && b != nil {
		return "'" + a.Text() + "'", "'" + b.Text() + "'"
	}
	return a.Describe(), b.Describe()
}

// Describe formats a value with its type, or returns "none" if f is nil.
func (f *Field) Describe() string {
	if f == nil {
		return "none"
	}
	return fmt.Sprintf("the value '%s' of type '%s'", f.Text(), f.TypeName())
}

// Text formats a value for an error message, without its type.
func (f *Field) Text() string {
	if x, ok := f.Integer(); ok {
		return fmt.Sprint(x)
	}
	if x, ok := f.Float(); ok {
		return fmt.Sprint(x)
	}
	switch f.Tag {
	case 'S':
		return string(f.Value)
	case 't':
		return fmt.Sprint(f.Value[0] != 0)
	case 'T':
		return fmt.Sprint(binary.BigEndian.Uint64(f.Value))
	case 'V':
		return "undefined"
	}
	return fmt.Sprintf("%q", f.Value)
}

// Sorted returns the table with its fields sorted by name, so that tables that differ only in order
// become identical. Many clients write fields in arbitrary order. It returns b itself if b is
// already sorted or is malformed.
func Sorted(b []byte) []byte {
	type span struct {
		name  string
		bytes []byte
	}
	byName := func(a, b span) int { return strings.Compare(a.name, b.name) }
	var spans []span
	for rest := b; len(rest) > 0; {
		f, after, ok := cutField(rest)
		if !ok {
			return b
		}
		spans = append(spans, span{f.Name, rest[:len(rest)-len(after)]})
		rest = after
	}
	if slices.IsSortedFunc(spans, byName) {
		return b
	}
	slices.SortStableFunc(spans, byName)
	sorted := make([]byte, 0, len(b))
	for _, s := range spans {
		sorted = append(sorted, s.bytes...)
	}
	return sorted
}

// Find returns the first field with the given name, or nil.
func Find(fields []Field, name string) *Field {
	for i := range fields {
		if fields[i].Name == name {
			return &fields[i]
		}
	}
	return nil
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

// AppendCanonical appends an encoding of a header value that is the same for equal values, such as
// integers of different widths.
func AppendCanonical(b []byte, tag byte, value []byte) []byte {
	f := Field{Tag: tag, Value: value}
	if x, ok := f.Integer(); ok {
		return binary.BigEndian.AppendUint64(append(b, 'l'), uint64(x))
	}
	if x, ok := f.Float(); ok {
		return binary.BigEndian.AppendUint64(append(b, 'd'), math.Float64bits(x+0)) // adding 0 normalizes -0
	}
	if tag == 't' && value[0] != 0 {
		return append(b, tag, 1)
	}
	return append(append(b, tag), value...)
}
