package convert

import (
	"bytes"
	"encoding/binary"
	"math"
	"strings"
	"unicode/utf8"

	"github.com/warrenmq/warren/protocol/amqp091"
	"github.com/warrenmq/warren/protocol/amqp10"
)

var be = binary.BigEndian

const maxShortString = 255

// numberTypes pairs the fixed-width types. The first row that matches applies.
var numberTypes = [...]struct {
	kind  amqp10.Kind
	tag   byte
	bytes int
}{
	{amqp10.Long, 'l', 8}, {amqp10.Int, 'I', 4}, {amqp10.Bool, 't', 1}, {amqp10.Double, 'd', 8}, {amqp10.Float, 'f', 4},
	{amqp10.Byte, 'b', 1}, {amqp10.Ubyte, 'B', 1}, {amqp10.Short, 's', 2}, {amqp10.Ushort, 'u', 2}, {amqp10.Uint, 'i', 4},
	{amqp10.Timestamp, 'T', 8}, {amqp10.Ulong, 'l', 8}, {amqp10.Long, 'L', 8},
}

// AppendField appends a field of an AMQP 0-9-1 table, or nothing if the name is too long.
func AppendField[T string | []byte](b []byte, name T, v amqp10.Value) []byte {
	if len(name) > maxShortString {
		return b
	}
	return appendStored(appendShort(b, name), v)
}

func appendShort[T string | []byte](b []byte, s T) []byte {
	return append(append(b, byte(len(s))), s...)
}

func appendLong(b []byte, tag byte, s []byte) []byte {
	return append(be.AppendUint32(append(b, tag), uint32(len(s))), s...)
}

// endLong fills in the length that precedes index start.
func endLong(b []byte, start int) []byte {
	be.PutUint32(b[start-4:], uint32(len(b)-start))
	return b
}

// AppendTable appends the entries of a map whose keys are text, as the fields of a table.
func AppendTable(b []byte, m amqp10.Value) []byte {
	for key, v := range m.Pairs() {
		if key.IsText() {
			b = AppendField(b, key.Bytes(), v)
		}
	}
	return b
}

// appendStored appends a value in the encoding of AMQP 0-9-1. A decimal becomes void.
func appendStored(b []byte, v amqp10.Value) []byte {
	kind, n, start := v.Kind(), v.Number(), len(b)+5
	switch kind {
	case amqp10.Binary, amqp10.String, amqp10.Symbol:
		return appendLong(b, 'S', v.Bytes())
	case amqp10.UUID:
		return appendLong(b, 'S', idText(v))
	case amqp10.Char:
		return appendLong(b, 'S', utf8.AppendRune(nil, rune(n)))
	case amqp10.Described:
		return appendStored(b, v.Content())
	case amqp10.Map:
		return endLong(AppendTable(appendLong(b, 'F', nil), v), start)
	case amqp10.List, amqp10.Array:
		b = appendLong(b, 'A', nil)
		for e := range v.Elements() {
			b = appendStored(b, e)
		}
		return endLong(b, start)
	case amqp10.Timestamp:
		n = seconds(v)
	case amqp10.Ulong:
		n = min(n, math.MaxInt64)
	}
	for _, t := range numberTypes {
		if t.kind == kind {
			return append(append(b, t.tag), be.AppendUint64(make([]byte, 0, 8), n)[8-t.bytes:]...)
		}
	}
	return append(b, 'V')
}

func seconds(timestamp amqp10.Value) uint64 { return uint64(max(int64(timestamp.Number())/1000, 0)) }

// Map converts an AMQP 0-9-1 table to a map whose keys are strings or symbols.
func Map(t amqp091.Table, keys amqp10.Kind) amqp10.Value { return appendMap(nil, t, keys) }

func appendMap(b []byte, t amqp091.Table, keys amqp10.Kind) []byte {
	m := beginMap(b, keys)
	for name, v := range t.All() {
		if m.addKey(name) {
			m.b = appendLoaded(m.b, v)
		}
	}
	return m.end()
}

// appendLoaded appends a value in the encoding of AMQP 1.0.
func appendLoaded(b []byte, v amqp091.Value) []byte {
	switch v.Tag {
	case 'S', 'x':
		if v.Tag == 'S' && utf8.Valid(v.Raw) && bytes.IndexByte(v.Raw, 0) < 0 {
			return amqp10.AppendBytes(b, amqp10.String, v.Raw)
		}
		return amqp10.AppendBytes(b, amqp10.Binary, v.Raw)
	case 'F':
		return appendMap(b, v.Raw, amqp10.Symbol)
	case 'A':
		b, start := amqp10.BeginCompound(b, amqp10.List)
		count := 0
		for e := range amqp091.Array(v.Raw).All() {
			b, count = appendLoaded(b, e), count+1
		}
		return amqp10.EndCompound(b, start, count)
	case 'T':
		return amqp10.AppendNumber(b, amqp10.Timestamp, min(be.Uint64(v.Raw), math.MaxInt64/1000)*1000)
	case 'D':
		f := float64(int32(be.Uint32(v.Raw[1:]))) / math.Pow10(int(v.Raw[0]))
		return amqp10.AppendNumber(b, amqp10.Double, math.Float64bits(f))
	}
	for _, t := range numberTypes {
		if t.tag == v.Tag {
			var n [8]byte
			copy(n[8-t.bytes:], v.Raw)
			return amqp10.AppendNumber(b, t.kind, be.Uint64(n[:]))
		}
	}
	return amqp10.AppendNumber(b, amqp10.Null, 0)
}

// Text returns a string value. It replaces invalid UTF-8, which AMQP 0-9-1 allows.
func Text(s string) amqp10.Value { return appendText(nil, amqp10.String, s) }

func appendText(b []byte, k amqp10.Kind, s string) []byte {
	return amqp10.AppendBytes(b, k, strings.ToValidUTF8(s, "?"))
}

// mapBuilder appends a map without duplicate keys, which AMQP 1.0 forbids.
type mapBuilder struct {
	b            []byte
	keys         amqp10.Kind
	start, pairs int
	seen         map[string]bool
}

func beginMap(b []byte, keys amqp10.Kind) mapBuilder {
	b, start := amqp10.BeginCompound(b, amqp10.Map)
	return mapBuilder{b: b, keys: keys, start: start}
}

// addKey appends a key if it is new and valid. The caller then appends its value to b.
func (m *mapBuilder) addKey(key []byte) bool {
	if m.seen[string(key)] || !utf8.Valid(key) {
		return false
	}
	if m.seen == nil {
		m.seen = map[string]bool{}
	}
	m.seen[string(key)] = true
	m.b, m.pairs = amqp10.AppendBytes(m.b, m.keys, key), m.pairs+1
	return true
}

func (m *mapBuilder) add(key string, v amqp10.Value) {
	if m.addKey([]byte(key)) {
		m.b = append(m.b, v...)
	}
}

func (m *mapBuilder) end() []byte { return amqp10.EndCompound(m.b, m.start, 2*m.pairs) }
