package client

import (
	"errors"
	"fmt"
	"reflect"
	"strconv"
	"strings"
	"time"

	"github.com/warrenmq/warren/protocol/amqp091"
	"github.com/warrenmq/warren/protocol/native"
)

// This file converts Go values to the types that a field table can hold. It never modifies the
// caller's maps or slices.

const (
	delayHeader = "x-delay"
	day         = 24 * time.Hour
	maxDelay    = 10 * 365 * day // the broker ignores longer delays
)

// encodeProperties appends the encoding of p, whose fields it may replace. It converts the headers
// only if it must, so that ordinary ones are encoded without a copy.
func encodeProperties(b []byte, p *native.Properties) ([]byte, error) {
	if n := len(p.Expiration); n > 0 && p.Expiration[n-1] > '9' { // the broker refuses invalid text
		if d, err := time.ParseDuration(p.Expiration); err == nil {
			p.Expiration = strconv.FormatInt(milliseconds(d), 10)
		}
	}
	if len(p.Headers) == 0 {
		return native.AppendProperties(b, p)
	}
	if isPlainDelay(p.Headers[delayHeader]) {
		if encoded, err := native.AppendProperties(b, p); err == nil || !errors.Is(err, native.ErrTable) {
			return encoded, err
		}
	}
	headers, err := convertTable(p.Headers, convertHeader)
	if errors.Is(err, native.ErrTable) {
		return nil, fmt.Errorf("%w: headers: %w", native.ErrProperties, err)
	}
	if err != nil {
		return nil, err
	}
	p.Headers = headers
	return native.AppendProperties(b, p)
}

// encodeSettings encodes the arguments of a queue or an exchange, or the definition of a policy.
func encodeSettings(settings map[string]any) ([]byte, error) {
	converted, err := convertTable(settings, convertSetting)
	if err != nil {
		return nil, err
	}
	return native.EncodeTable(nil, converted)
}

// encodeBindingArguments converts values as in headers, so that equal Go values match.
func encodeBindingArguments(arguments map[string]any) ([]byte, error) {
	converted, err := convertTable(arguments, func(c *converter, _ string, v any) (any, error) { return c.convert(v, 0) })
	if err != nil {
		return nil, err
	}
	return native.EncodeTable(nil, converted)
}

// convertTable returns a copy of t in which convertField has replaced each value.
func convertTable(t map[string]any, convertField func(*converter, string, any) (any, error)) (map[string]any, error) {
	var c converter
	out := make(map[string]any, len(t))
	for name, value := range t {
		var err error
		if out[name], err = convertField(&c, name, value); err != nil {
			return nil, fmt.Errorf("%w (in field %q)", err, name)
		}
	}
	return out, nil
}

func convertHeader(c *converter, name string, value any) (any, error) {
	converted, err := c.convert(value, 0)
	if err != nil || name != delayHeader {
		return converted, err
	}
	if err := checkUnitIsKnown(value); err != nil {
		return nil, err
	}
	d, valid := dereference(value).(time.Duration)
	if !valid {
		if isPlainDelay(converted) {
			return converted, nil
		}
		switch text := converted.(type) {
		case string:
			d, valid = parseDuration(text)
		case []byte:
			d, valid = parseDuration(string(text))
		}
	}
	if !valid || d > maxDelay {
		return nil, fmt.Errorf(`%w: a delay must be a time.Duration, milliseconds, or text such as "30s" or "48h", `+
			"of at most ten years", ErrPreconditionFailed)
	}
	return milliseconds(d), nil
}

func parseDuration(text string) (time.Duration, bool) {
	d, err := time.ParseDuration(strings.TrimSpace(text))
	return d, err == nil
}

// isPlainDelay reports whether a value of x-delay is sent unchanged. That applies to numbers, also
// as text, and to the empty and boolean values that a forwarded message may have.
func isPlainDelay(value any) bool {
	switch v := value.(type) {
	case nil, bool, int, int8, int16, int32, int64, uint, uint8, uint16, uint32, uint64, float32, float64:
		return true
	case string:
		return isPlainText(v)
	case []byte:
		return isPlainText(string(v))
	}
	return false
}

// isPlainText reports whether text is empty or a decimal number.
func isPlainText(text string) bool {
	_, err := strconv.ParseFloat(text, 64)
	return text == "" || err == nil && strings.Trim(text, "+-.0123456789") == ""
}

// convertSetting converts an argument or a policy key. A duration gets the unit of its setting.
func convertSetting(c *converter, name string, value any) (any, error) {
	d, isDuration := dereference(value).(time.Duration)
	switch strings.TrimPrefix(name, "x-") { // policy keys have no prefix
	case "message-ttl", "expires", "consumer-timeout", "consumer-disconnected-timeout", "delayed-retry-min",
		"delayed-retry-max", "deduplication-window", "cache-ttl":
		if d < 0 {
			return nil, fmt.Errorf("%w: the duration %v is negative", ErrPreconditionFailed, d)
		}
	case "max-age", "stream-offset":
		if isDuration && d <= 0 {
			return nil, fmt.Errorf("%w: the age %v is not positive", ErrPreconditionFailed, d)
		}
		if isDuration {
			return formatInterval(d), nil
		}
		return c.convert(value, 0)
	default:
		if isDuration {
			return nil, fmt.Errorf("%w: the setting does not take a time.Duration; check its name, or give a number",
				ErrPreconditionFailed)
		}
		return c.convert(value, 0)
	}
	if err := checkUnitIsKnown(value); err != nil {
		return nil, err
	}
	return c.convert(value, 0)
}

// checkUnitIsKnown refuses a named int64 type as a time. Reflection cannot tell a type that is
// defined as time.Duration, and counts nanoseconds, from one that counts milliseconds.
func checkUnitIsKnown(value any) error {
	switch v := dereference(value).(type) {
	case int64, time.Duration:
	default:
		if reflect.ValueOf(v).Kind() == reflect.Int64 {
			return fmt.Errorf("%w: the unit of %T is unknown; convert it to time.Duration, or to int64 for milliseconds",
				ErrPreconditionFailed, v)
		}
	}
	return nil
}

// milliseconds rounds away from zero, so that only a zero duration becomes 0.
func milliseconds(d time.Duration) int64 {
	ms := d.Milliseconds()
	switch rest := d % time.Millisecond; {
	case rest > 0:
		ms++
	case rest < 0:
		ms--
	}
	return ms
}

// formatInterval rounds a positive duration up to seconds, and writes it in the largest unit that
// divides it, such as 7D.
func formatInterval(d time.Duration) string {
	n, unit := int64((d-1)/time.Second)+1, "s"
	for _, larger := range []struct {
		factor int64
		unit   string
	}{{60, "m"}, {60, "h"}, {24, "D"}} {
		if n%larger.factor != 0 {
			break
		}
		n, unit = n/larger.factor, larger.unit
	}
	return strconv.FormatInt(n, 10) + unit
}

// dereference returns the value that a pointer points to, nil for a nil pointer, and any other
// value unchanged.
func dereference(value any) any {
	switch v := reflect.ValueOf(value); {
	case v.Kind() != reflect.Pointer:
		return value
	case v.IsNil():
		return nil
	default:
		return v.Elem().Interface()
	}
}

// basicTypes holds the type to which a named type of each kind is converted.
var basicTypes = map[reflect.Kind]reflect.Type{
	reflect.Bool: reflect.TypeFor[bool](), reflect.String: reflect.TypeFor[string](),
	reflect.Int: reflect.TypeFor[int](), reflect.Uint: reflect.TypeFor[uint](),
	reflect.Int8: reflect.TypeFor[int8](), reflect.Uint8: reflect.TypeFor[uint8](),
	reflect.Int16: reflect.TypeFor[int16](), reflect.Uint16: reflect.TypeFor[uint16](),
	reflect.Int32: reflect.TypeFor[int32](), reflect.Uint32: reflect.TypeFor[uint32](),
	reflect.Int64: reflect.TypeFor[int64](), reflect.Uint64: reflect.TypeFor[uint64](),
	reflect.Float32: reflect.TypeFor[float32](), reflect.Float64: reflect.TypeFor[float64](),
}

// A converter converts the values of one table. It applies the encoder's limits, which also end
// the conversion of a value that contains itself.
type converter struct{ elements int }

// convert returns an unsupported value unchanged, for the encoder to refuse.
func (c *converter) convert(value any, depth int) (_ any, err error) {
	c.elements++
	if c.elements > amqp091.MaxTableElements {
		return nil, fmt.Errorf("%w: more than %d elements", native.ErrTable, amqp091.MaxTableElements)
	}
	if depth > amqp091.MaxTableDepth {
		return nil, fmt.Errorf("%w: nested more than %d deep", native.ErrTable, amqp091.MaxTableDepth)
	}
	value = dereference(value)
	if d, ok := value.(time.Duration); ok {
		return milliseconds(d), nil
	}
	v := reflect.ValueOf(value)
	switch kind := v.Kind(); {
	case basicTypes[kind] != nil:
		return v.Convert(basicTypes[kind]).Interface(), nil
	case kind == reflect.Slice && v.Type().Elem() == basicTypes[reflect.Uint8]:
		return v.Bytes(), nil
	case kind == reflect.Array && v.Type().Elem() == basicTypes[reflect.Uint8]:
		bytes := make([]byte, v.Len())
		reflect.Copy(reflect.ValueOf(bytes), v)
		return bytes, nil
	case kind == reflect.Slice || kind == reflect.Array:
		array := make([]any, min(v.Len(), amqp091.MaxTableElements)) // a longer one fails at the limit
		for i := 0; i < len(array) && err == nil; i++ {
			array[i], err = c.convert(v.Index(i).Interface(), depth+1)
		}
		return array, err
	case kind == reflect.Map && v.Type().Key().Kind() == reflect.String:
		table := map[string]any{}
		for fields := v.MapRange(); err == nil && fields.Next(); {
			table[fields.Key().String()], err = c.convert(fields.Value().Interface(), depth+1)
		}
		return table, err
	}
	return value, nil
}
