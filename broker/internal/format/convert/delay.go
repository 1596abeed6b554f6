package convert

import (
	"bytes"
	"math"
	"strconv"
	"time"

	"github.com/warrenmq/warren/protocol/amqp091"
	"github.com/warrenmq/warren/protocol/amqp10"
)

const (
	delayHeader = "x-delay"
	maxDelay    = 315_360_000_000 // ten years in ms; a longer x-delay would have no effect
)

// IsCancellation reports whether stored properties have the header x-delay-cancel. Such a publish is
// unroutable if no delayed message matches, which does not mean that its queue is missing.
func IsCancellation(properties amqp091.PropertyBytes) bool {
	const name = "x-delay-cancel"
	if !bytes.Contains(properties, []byte(name)) { // most messages need no parsing
		return false
	}
	v, found := properties.Headers().Lookup(name)
	return found && v.Tag != 'V'
}

// UsesDelayID reports whether a publish with these properties cancels a delayed message, or is delayed
// by x-delay and replaces one.
func UsesDelayID(properties amqp091.PropertyBytes) bool {
	if !bytes.Contains(properties, []byte(delayHeader+"-")) {
		return false
	}
	id, found := properties.Headers().Lookup("x-delay-id")
	delay, delayed := properties.Headers().Lookup(delayHeader)
	ms, isNumber := delay.Int()
	return IsCancellation(properties) || found && id.Tag != 'V' && delayed && (ms > 0 || !isNumber)
}

// MalformedDelay returns the value of x-delay if it asks for a delay that the header cannot give: text that
// is not an integer, or more than ten years. Otherwise it returns "". Empty text, and a number that is not
// positive, ask for no delay.
func MalformedDelay(properties amqp091.PropertyBytes) string {
	if !bytes.Contains(properties, []byte(delayHeader)) {
		return ""
	}
	delay, _ := properties.Headers().Lookup(delayHeader)
	if ms, ok := delay.Int(); ok && ms > maxDelay {
		return strconv.FormatInt(ms, 10)
	}
	if ms, ok := delay.Float(); ok && ms > maxDelay {
		return strconv.FormatFloat(ms, 'f', -1, 64)
	}
	text, _ := delay.Text()
	if ms, err := strconv.ParseInt(string(text), 10, 64); err == nil && ms <= maxDelay {
		return ""
	}
	if ms, err := strconv.ParseFloat(string(text), 64); err == nil && ms <= 0 {
		return ""
	}
	return string(text)
}

// scheduledDelay returns the x-delay that replaces a message's own because of its annotations, or 0.
// A positive x-delay comes first. A negative one only shows that an earlier delay is over.
func scheduledDelay(m *amqp10.Message) uint64 {
	annotations := m.Annotations.Content()
	ms := numberOf(annotations.Lookup("x-opt-delivery-delay"))
	if due := numberOf(annotations.Lookup("x-opt-delivery-time")); due > 0 {
		ms = due - float64(time.Now().UnixMilli())
	}
	if ms >= 1 && numberOf(annotations.Lookup(delayHeader)) <= 0 && numberOf(m.Application.Content().Lookup(delayHeader)) <= 0 {
		return uint64(min(ms, maxDelay))
	}
	return 0
}

// numberOf returns the value of a number, a timestamp or a decimal integer in text, and otherwise 0.
func numberOf(v amqp10.Value) float64 {
	switch k := v.Kind(); {
	case k == amqp10.Ulong:
		return float64(v.Number())
	case v.IsInteger() || k == amqp10.Timestamp:
		return float64(int64(v.Number()))
	case k == amqp10.Float:
		return float64(math.Float32frombits(uint32(v.Number())))
	case k == amqp10.Double:
		return math.Float64frombits(v.Number())
	case v.IsText():
		n, _ := strconv.ParseInt(string(v.Bytes()), 10, 64)
		return float64(n)
	}
	return 0
}
