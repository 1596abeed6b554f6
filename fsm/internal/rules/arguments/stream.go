package arguments

import (
	"github.com/warrenmq/warren/fsm/internal/base/table"
	"github.com/warrenmq/warren/fsm/internal/command"
)

// intervalUnits holds the length in ms of each unit of RabbitMQ's intervals.
var intervalUnits = map[byte]int64{'s': 1000, 'm': 60_000, 'h': 3_600_000, 'D': 86_400_000,
	'M': 30 * 86_400_000, 'Y': 365 * 86_400_000}

// maxInterval is the longest interval, in ms.
const maxInterval = 10 * MaxPeriod

// ParseInterval returns the length in ms of a value of x-max-age: a positive whole number followed
// by Y, M, D, h, m or s. Intervals above 100 years count as 100 years.
func ParseInterval(text string) (ms int64, ok bool) {
	if text == "" {
		return 0, false
	}
	var n int64
	for _, digit := range []byte(text[:len(text)-1]) {
		if digit < '0' || digit > '9' {
			return 0, false
		}
		n = min(10*n+int64(digit-'0'), maxInterval)
	}
	unit := intervalUnits[text[len(text)-1]]
	if n == 0 || unit == 0 {
		return 0, false
	}
	return min(min(n, maxInterval/unit+1)*unit, maxInterval), true
}

// intervalOf returns the ms of an interval setting, or -1 if f is nil or invalid.
func intervalOf(f *table.Field) int64 {
	if f != nil && f.Tag == 'S' {
		if ms, ok := ParseInterval(string(f.Value)); ok {
			return ms
		}
	}
	return -1
}

func isInterval(f *table.Field) bool { return intervalOf(f) > 0 }

func checkMaxAge(f *table.Field, all []table.Field) string {
	if f.Tag == 'S' && !isInterval(f) {
		return "invalid_max_age"
	}
	return anyText(f, all)
}

// RabbitMQ's values for the sizes of segments and Bloom filters.
const (
	defaultSegmentBytes            = 500_000_000
	maxSegmentBytes                = 3_000_000_000
	minFilterBytes, maxFilterBytes = 16, 255
)

// checkStream validates what RabbitMQ checks only for a new stream, with its error texts.
func (c *Queue) checkStream(fields []table.Field) command.Result {
	if f := table.Find(fields, "x-initial-cluster-size"); f != nil {
		if reason := integerIn(1, unlimited)(f, fields); reason != "" {
			return c.invalid("arg", f.Name, ": "+reason)
		}
	}
	if f := table.Find(fields, "x-stream-max-segment-size-bytes"); f != nil && !isIntegerIn(0, maxSegmentBytes)(f) {
		return command.Invalid("Exceeded max value for %s", f.Name)
	}
	if f := table.Find(fields, "x-stream-filter-size-bytes"); f != nil && !isIntegerIn(minFilterBytes, maxFilterBytes)(f) {
		return command.Invalid("Invalid value for  %s", f.Name)
	}
	return command.Result{}
}

// streamRules returns the rules of a stream. As in RabbitMQ, a policy's retention limit replaces the
// argument's, so that an operator can also extend retention.
func (s *Settings) streamRules() Rules {
	age := intervalOf(s.fromPolicy("x-max-age"))
	if age < 0 {
		age = intervalOf(table.Find(s.Arguments, "x-max-age"))
	}
	bytes := (&Settings{Policy: s.Policy}).Integer("x-max-length-bytes")
	if bytes < 0 {
		bytes = s.Integer("x-max-length-bytes")
	}
	const key = "x-stream-max-segment-size-bytes"
	segment := max((&Settings{Policy: s.Policy}).Integer(key), (&Settings{Arguments: s.Arguments}).Integer(key))
	if segment < 0 {
		segment = defaultSegmentBytes
	}
	return Rules{TTL: age, RetainBytes: bytes, SegmentBytes: min(max(segment, 1), maxSegmentBytes), Expires: -1, DeliveryLimit: -1,
		Limits: Limits{Length: -1, Bytes: -1}}
}
