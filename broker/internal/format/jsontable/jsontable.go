package jsontable

import (
	"encoding/json"
	"fmt"
	"math"
	"sync"
	"time"

	"github.com/warrenmq/warren/protocol/amqp091"
)

// Encode returns a JSON object as a field table, with its keys sorted. The object must have been
// decoded with json.Decoder.UseNumber, and is not modified. Integers become int64, and other
// numbers float64.
func Encode(object map[string]any) ([]byte, error) {
	fields, err := toFields(object)
	if err != nil {
		return nil, err
	}
	return amqp091.AppendMap(nil, fields)
}

func toFields(object map[string]any) (fields map[string]any, err error) {
	fields = make(map[string]any, len(object))
	for name, v := range object {
		if fields[name], err = toField(v); err != nil {
			return nil, err
		}
	}
	return fields, nil
}

func toField(v any) (field any, err error) {
	switch v := v.(type) {
	case json.Number:
		if n, err := v.Int64(); err == nil {
			return n, nil
		}
		if field, err = v.Float64(); err != nil {
			return nil, fmt.Errorf("the number %.40s is out of range", v)
		}
		return field, nil
	case map[string]any:
		return toFields(v)
	case []any:
		list := make([]any, len(v))
		for i := range v {
			if list[i], err = toField(v[i]); err != nil {
				return nil, err
			}
		}
		return list, nil
	}
	return v, nil
}

// Decode returns a field table as an object that encoding/json can marshal. Timestamps become Unix
// seconds, byte arrays strings, and floats that JSON cannot represent null. The result is never
// nil; it is empty for a malformed table.
func Decode(table []byte) map[string]any {
	fields, err := amqp091.Table(table).Map()
	if err != nil {
		return map[string]any{}
	}
	return toObject(fields)
}

// largeTable is the size in bytes above which DecodeCompact differs from Decode.
const largeTable = 8 << 10

// decodingLarge lets the process expand one large table at a time.
var decodingLarge sync.Mutex

// DecodeCompact is like Decode, but returns the arrays and tables within a large table as
// json.RawMessage. As Go values, they can take a hundred times their encoded size.
func DecodeCompact(table []byte) map[string]any {
	if len(table) <= largeTable {
		return Decode(table)
	}
	decodingLarge.Lock()
	defer decodingLarge.Unlock()
	object := Decode(table)
	for name, v := range object {
		switch v.(type) {
		case map[string]any, []any:
			text, _ := json.Marshal(v) // see Decode
			object[name] = json.RawMessage(text)
		}
	}
	return object
}

func toObject(fields amqp091.Map) map[string]any {
	object := make(map[string]any, len(fields))
	for name, v := range fields {
		object[name] = toJSON(v)
	}
	return object
}

func toJSON(v any) any {
	switch v := v.(type) {
	case amqp091.Map:
		return toObject(v)
	case []any:
		list := make([]any, len(v))
		for i := range v {
			list[i] = toJSON(v[i])
		}
		return list
	case []byte:
		return string(v)
	case time.Time:
		return v.Unix()
	case float32:
		return toJSON(float64(v))
	case float64:
		if math.IsNaN(v) || math.IsInf(v, 0) {
			return nil
		}
	case amqp091.Decimal:
		f := float64(v.Value)
		for range min(v.Scale, 20) {
			f /= 10
		}
		return f
	}
	return v
}
