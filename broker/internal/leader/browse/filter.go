// Package browse reads and filters the stored messages of a queue without delivering them, for peek
// and move.
package browse

import (
	"bytes"
	"strconv"
	"strings"

	"github.com/warrenmq/warren/broker/internal/format/failure"
	"github.com/warrenmq/warren/broker/internal/format/reserved"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// maxHeaderFilters is the maximum number of headers in a Filter.
const maxHeaderFilters = 64

// maxBodyFilter is the maximum length of Filter.Body in bytes.
const maxBodyFilter = 255

// Filter selects the messages that match its headers, its key and its body. The zero value matches
// every message. It has no methods, because broker.Filter would publish them.
type Filter struct {
	Headers []HeaderFilter
	Key     string // a routing key or a topic pattern with * and #; "" matches any key
	Body    string // bytes that the body must contain
}

// HeaderFilter matches one header. Numbers and booleans are compared in their text form.
type HeaderFilter struct {
	Name   string
	Value  string
	Exists bool // match if the header is present, whatever its value
}

// MatchesAll reports whether the filter is empty.
func MatchesAll(f *Filter) bool { return f.Key == "" && f.Body == "" && len(f.Headers) == 0 }

// Check refuses a filter that is too large.
func Check(f *Filter) error {
	if len(f.Headers) > maxHeaderFilters {
		return failure.Errorf(fsm.PreconditionFailed,
			"PRECONDITION_FAILED - a filter may have at most %d headers, got %d", maxHeaderFilters, len(f.Headers))
	}
	if len(f.Body) > maxBodyFilter {
		return failure.Errorf(fsm.PreconditionFailed,
			"PRECONDITION_FAILED - the text to find in bodies may have at most %d bytes, got %d", maxBodyFilter, len(f.Body))
	}
	return nil
}

// Matches reports whether the filter selects a message.
func Matches(f *Filter, m *fsm.Message) bool {
	if f.Key != "" && f.Key != m.RoutingKey && !matchesTopic(f.Key, m.RoutingKey) {
		return false
	}
	if !bytes.Contains(m.Body, []byte(f.Body)) {
		return false
	}
	if len(f.Headers) == 0 {
		return true
	}
	headers := amqp091.PropertyBytes(m.Properties).Headers()
	for i := range f.Headers {
		h := &f.Headers[i]
		value, found := headers.Lookup(h.Name)
		if !found || reserved.Is([]byte(h.Name)) || !h.Exists && formatValue(value) != h.Value {
			return false
		}
	}
	return true
}

// formatValue returns the text form of a header value, or "" for a type that has none.
func formatValue(v amqp091.Value) string {
	if text, ok := v.Text(); ok {
		return string(text)
	}
	if n, ok := v.Int(); ok {
		return strconv.FormatInt(n, 10)
	}
	if b, ok := v.Bool(); ok {
		return strconv.FormatBool(b)
	}
	if x, ok := v.Float(); ok {
		return strconv.FormatFloat(x, 'g', -1, 64)
	}
	return ""
}

// matchesTopic reports whether a routing key matches a topic pattern, in which * matches one word
// and # any number of words. Its running time is bounded by the product of their word counts.
func matchesTopic(pattern, key string) bool {
	words := splitWords(key)
	reach := make([]bool, len(words)+1) // reach[i]: the pattern so far matches the first i words
	reach[0] = true
	for _, p := range splitWords(pattern) {
		if p == "#" {
			for i := 1; i < len(reach); i++ {
				reach[i] = reach[i] || reach[i-1]
			}
			continue
		}
		for i := len(words); i > 0; i-- {
			reach[i] = reach[i-1] && (p == "*" || p == words[i-1])
		}
		reach[0] = false
	}
	return reach[len(words)]
}

func splitWords(key string) []string {
	if key == "" {
		return nil
	}
	return strings.Split(key, ".")
}
