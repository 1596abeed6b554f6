package spec

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/internal/format/jsontable"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// maxName is the length limit of an AMQP short string, in bytes.
const maxName = 255

// fields reads the members of a JSON object. Each is removed when it is read, so that the unknown
// ones remain. Only the first error is kept.
type fields struct {
	values map[string]any
	prefix string // precedes keys in errors
	err    error
}

func readFields(value string) (*fields, error) {
	d := json.NewDecoder(strings.NewReader(value))
	d.UseNumber()
	f := new(fields)
	// The decoder's error is left out because it may quote a password.
	if d.Decode(&f.values) == nil && f.values != nil {
		if _, err := d.Token(); err == io.EOF {
			return f, nil
		}
	}
	return nil, errors.New("a shovel's definition must be a JSON object")
}

func (f *fields) fail(format string, args ...any) {
	if f.err == nil {
		f.err = fmt.Errorf(f.prefix+format, args...)
	}
}

func (f *fields) take(key string) any {
	v := f.values[key]
	delete(f.values, key)
	return v
}

// unknown returns an error that names a key that has not been read.
func (f *fields) unknown() error {
	if len(f.values) == 0 {
		return nil
	}
	key := slices.Min(slices.Collect(maps.Keys(f.values)))
	return fmt.Errorf("%sunknown key %.60q; correct or remove it", f.prefix, redactURI(key))
}

// spelling returns the key to read: current if it has a value, and otherwise its former name.
func (f *fields) spelling(current, former string) string {
	if v := f.values[current]; v == nil || v == "" {
		current, former = former, current
	}
	f.take(former)
	return current
}

// isEmpty reports whether v is null, "", {} or []. RabbitMQ exports an empty object as [].
func isEmpty(v any) bool {
	switch v := v.(type) {
	case map[string]any:
		return len(v) == 0
	case []any:
		return len(v) == 0
	}
	return v == nil || v == ""
}

func (f *fields) optionalName(key string) *string {
	v := f.take(key)
	if v == nil {
		return nil
	}
	s, ok := v.(string)
	if !ok || len(s) > maxName {
		f.fail("%s must be a string of at most %d bytes", key, maxName)
	}
	return &s
}

func (f *fields) name(key string) string {
	if s := f.optionalName(key); s != nil {
		return *s
	}
	return ""
}

// keyword returns one of the choices. The first is the default.
func (f *fields) keyword(key string, choices ...string) string {
	s := strings.ToLower(f.name(key))
	if slices.Contains(choices, s) {
		return s
	}
	if s != "" {
		f.fail("%s must be one of %s", key, strings.Join(choices, ", "))
	}
	return choices[0]
}

func (f *fields) flag(key string) bool {
	v := f.take(key)
	b, ok := v.(bool)
	if !ok && v != nil {
		f.fail("%s must be true or false", key)
	}
	return b
}

// count reads a whole number from 0 to limit.
func (f *fields) count(key string, limit uint64) (n uint64, given bool) {
	v := f.take(key)
	if v == nil {
		return 0, false
	}
	number, _ := v.(json.Number)
	n, err := strconv.ParseUint(strings.TrimSuffix(string(number), ".0"), 10, 64)
	if err != nil || n > limit {
		f.fail("%s must be a whole number from 0 to %d", key, limit)
		return 0, false
	}
	return n, true
}

func (f *fields) seconds(key string, absent, limit time.Duration) time.Duration {
	v := f.take(key)
	if v == nil {
		return absent
	}
	number, _ := v.(json.Number)
	s, err := number.Float64()
	if err != nil || s < 0 || s > limit.Seconds() {
		f.fail("%s must be a number of seconds from 0 to %.0f", key, limit.Seconds())
		return absent
	}
	return time.Duration(math.Ceil(s * float64(time.Second)))
}

func (f *fields) deleteAfter(key string) (DeleteAfter, uint64) {
	v := f.take(key)
	text := strings.ToLower(fmt.Sprint(v))
	if n, err := strconv.ParseUint(text, 10, 63); err == nil {
		return AfterCount, n
	}
	switch {
	case text == "queue-length":
		return AfterQueueLength, 0
	case v != nil && text != "" && text != "never":
		f.fail("%s must be never, queue-length or a number of messages", key)
	}
	return Never, 0
}

func (f *fields) object(key string) map[string]any {
	v := f.take(key)
	m, ok := v.(map[string]any)
	if !ok && !isEmpty(v) {
		f.fail("%s must be an object", key)
	}
	return m
}

func (f *fields) table(key string) amqp091.Table {
	t, err := jsontable.Encode(f.object(key))
	if err != nil {
		f.fail("%s: %.200v", key, err)
	}
	return t
}

func (f *fields) uris(key string, local bool) (uris []URI) {
	v := f.take(key)
	if isEmpty(v) {
		f.fail("%s is missing; amqp:///VHOST names a vhost of this cluster", key)
		return nil
	}
	list, ok := v.([]any)
	if !ok {
		list = []any{v}
	}
	for _, item := range list {
		text, ok := item.(string)
		if !ok {
			f.fail("%s must be a URI or a list of URIs", key)
		}
		u, err := parseURI(text, local)
		if err != nil {
			f.fail("%s: %w", key, err)
		}
		uris = append(uris, u)
	}
	return uris
}

var overridable = map[string]amqp091.Property{
	"content_type": amqp091.PropertyContentType, "content_encoding": amqp091.PropertyContentEncoding,
	"delivery_mode": amqp091.PropertyDeliveryMode, "priority": amqp091.PropertyPriority,
	"correlation_id": amqp091.PropertyCorrelationID, "reply_to": amqp091.PropertyReplyTo,
	"expiration": amqp091.PropertyExpiration, "message_id": amqp091.PropertyMessageID,
	"timestamp": amqp091.PropertyTimestamp, "type": amqp091.PropertyType,
	"user_id": amqp091.PropertyUserID, "app_id": amqp091.PropertyAppID,
	"cluster_id": amqp091.PropertyClusterID,
}

func (f *fields) overrides(key string) (list []Override) {
	inner := fields{values: f.object(key), prefix: key + ": "}
	for _, name := range slices.Sorted(maps.Keys(overridable)) {
		if value := inner.property(name, overridable[name]); value != nil {
			list = append(list, Override{overridable[name], value})
		}
	}
	if err := errors.Join(inner.err, inner.unknown()); err != nil {
		f.fail("%w", err)
	}
	return list
}

// property returns the encoded value of a message property, or nil if it is absent.
func (f *fields) property(key string, p amqp091.Property) []byte {
	switch {
	case p.Text():
		s := f.optionalName(key)
		if s == nil {
			return nil
		}
		if _, err := strconv.ParseUint(*s, 10, 38); err != nil && p == amqp091.PropertyExpiration {
			f.fail("%s must be a string that holds a number of milliseconds", key)
		}
		return append([]byte{}, *s...)
	case p == amqp091.PropertyTimestamp:
		if n, ok := f.count(key, math.MaxInt64); ok {
			return binary.BigEndian.AppendUint64(nil, n)
		}
	default:
		if n, ok := f.count(key, math.MaxUint8); ok {
			return []byte{byte(n)}
		}
	}
	return nil
}
