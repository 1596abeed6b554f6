// Package streamarg interprets the consumer arguments and message headers of streams.
package streamarg

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/fnv"
	"slices"

	"github.com/warrenmq/warren/broker/internal/format/expression"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// The names of consumer arguments. OffsetName is also the header that carries a delivery's offset.
const (
	OffsetName          = "x-stream-offset"
	CursorName          = "x-stream-cursor"
	FilterName          = "x-stream-filter"
	MatchUnfilteredName = "x-stream-match-unfiltered"
	ExpressionName      = "x-stream-expression"
)

// filterHeader is the message header that filters compare.
const filterHeader = "x-stream-filter-value"

// Options holds the arguments of a stream's consumer.
type Options struct {
	Start  Position // ignored if the cursor exists
	Cursor string   // empty for none
	Filter Filter
}

// Error describes an invalid argument.
type Error struct{ Argument, Reason string }

func (e *Error) Error() string { return e.Argument + ": " + e.Reason }

// Find returns the name of an argument that only a stream's consumer may have, or "".
func Find(arguments amqp091.Table) string {
	for _, name := range [...]string{OffsetName, CursorName, FilterName, MatchUnfilteredName, ExpressionName} {
		if _, found := arguments.Lookup(name); found {
			return name
		}
	}
	return ""
}

// Parse reads a consumer's arguments. The result shares no memory with them. An error is an *Error.
func Parse(arguments amqp091.Table) (o Options, err error) {
	var ok bool
	if v, found := arguments.Lookup(OffsetName); found {
		if o.Start, ok = positionOf(v); !ok {
			return o, &Error{OffsetName, invalidOffset(v)}
		}
	}
	if v, found := arguments.Lookup(CursorName); found {
		name, ok := textOf(v)
		if !ok {
			return o, wrongType(CursorName, "a string", v)
		}
		if o.Cursor = string(name); fsm.CheckCursorName(o.Cursor).Code != fsm.OK {
			return o, &Error{CursorName, fmt.Sprintf("expected a name of 1 to %d bytes of UTF-8 without control "+
				"characters, other than . and ..", fsm.MaxNameBytes)}
		}
	}
	o.Filter, err = parseFilter(arguments)
	return o, err
}

func parseFilter(arguments amqp091.Table) (f Filter, err error) {
	var ok bool
	if v, found := arguments.Lookup(MatchUnfilteredName); found {
		if f.MatchUnfiltered, ok = v.Bool(); !ok {
			return f, wrongType(MatchUnfilteredName, "a boolean", v)
		}
	}
	if v, found := arguments.Lookup(FilterName); found {
		if f.Values, err = filterValues(v); err != nil {
			return f, err
		}
	}
	if v, found := arguments.Lookup(ExpressionName); found {
		if v.Tag != 'x' {
			return f, wrongType(ExpressionName, "a byte array", v)
		}
		f.Expression = bytes.Clone(v.Raw)
	}
	return NewFilter(f.Values, f.MatchUnfiltered, f.Expression)
}

// invalidOffset returns RabbitMQ's reason for an invalid x-stream-offset.
func invalidOffset(v amqp091.Value) string {
	if text, ok := textOf(v); ok {
		return fmt.Sprintf("{invalid_stream_offset_arg,{%s,<<%.40q>>}}", v.TypeName(), text)
	}
	return fmt.Sprintf("{invalid_stream_offset_arg,{unacceptable_type,%s}}", v.TypeName())
}

func wrongType(argument, expected string, v amqp091.Value) error {
	return &Error{argument, fmt.Sprintf("expected %s, got %s", expected, v.TypeName())}
}

// Filter selects messages by their x-stream-filter-value header and by an expression. The zero value
// selects all.
type Filter struct {
	Values          []string // sorted
	MatchUnfiltered bool     // also select the messages without a value
	Expression      []byte   // as expression.Compile takes it; empty for none
	Compiled        expression.Filter
}

// NewFilter builds the filter of a consumer that starts or resumes. It retains its arguments. values
// is sorted. An error is an *Error.
func NewFilter(values []string, matchUnfiltered bool, encoded []byte) (f Filter, err error) {
	f = Filter{Values: values, MatchUnfiltered: matchUnfiltered, Expression: encoded}
	if len(encoded) > maxExpressionBytes {
		err = fmt.Errorf("expected at most %d bytes", maxExpressionBytes)
	} else if len(encoded) > 0 {
		f.Compiled, err = expression.Compile(encoded)
	}
	if err != nil {
		return Filter{}, &Error{ExpressionName, err.Error()}
	}
	return f, nil
}

// Limits of a filter, which each consumer keeps in memory.
const (
	maxFilterValues    = 4096
	maxFilterBytes     = 64 << 10
	maxExpressionBytes = 32 << 10
)

func filterValues(v amqp091.Value) (values []string, err error) {
	elements := slices.Values([]amqp091.Value{v})
	if list, ok := v.Array(); ok {
		elements = list.All()
	}
	size := 0
	for e := range elements {
		text, ok := textOf(e)
		if !ok {
			return nil, wrongType(FilterName, "a string or an array of strings", e)
		}
		size += len(text)
		if size > maxFilterBytes || len(values) == maxFilterValues {
			return nil, &Error{FilterName, fmt.Sprintf("expected at most %d values of %d bytes in total",
				maxFilterValues, maxFilterBytes)}
		}
		values = append(values, string(text))
	}
	if len(values) == 0 {
		return nil, &Error{FilterName, "expected at least one value"}
	}
	slices.Sort(values)
	return values, nil
}

// Fingerprint returns a number other than 0 that tells different filters apart. It is the same on
// every node.
func (f *Filter) Fingerprint() uint64 {
	h := fnv.New64a()
	if len(f.Values) > 0 {
		fmt.Fprintf(h, "%t %q", f.MatchUnfiltered, f.Values)
	}
	if len(f.Expression) > 0 {
		fmt.Fprintf(h, " expression %s", f.Expression)
	}
	return max(h.Sum64(), 1)
}

// Matches reports whether the filter selects a message.
func (f *Filter) Matches(properties amqp091.PropertyBytes) bool {
	return f.matchesValue(properties) && f.Compiled.Matches(properties)
}

// matchesValue counts a value that is not a string as none.
func (f *Filter) matchesValue(properties amqp091.PropertyBytes) bool {
	if len(f.Values) == 0 {
		return true
	}
	text, ok := fsm.OpaqueFilter(properties)
	if ok {
		ok = text != nil
	} else {
		v, _ := properties.Headers().Lookup(filterHeader)
		text, ok = textOf(v)
	}
	if !ok {
		return f.MatchUnfiltered
	}
	_, found := slices.BinarySearch(f.Values, string(text))
	return found
}

// offsetField is the start of the encoded offset header, whose value is a signed 64-bit integer.
const offsetField = "\x0f" + OffsetName + "l"

// OffsetBytes bounds the bytes by which AppendWithOffset extends properties.
const OffsetBytes = 2 + 4 + len(offsetField) + 8

// AppendWithOffset appends a message's properties to dst, with its offset in the x-stream-offset
// header. A header of that name from the publisher is replaced.
func AppendWithOffset(dst []byte, properties amqp091.PropertyBytes, sequence uint64) []byte {
	var field [len(offsetField) + 8]byte
	binary.BigEndian.PutUint64(field[copy(field[:], offsetField):], Offset(sequence))
	return properties.AppendWithField(dst, field[:])
}

// textOf returns a string or a byte array, which some clients send for a string.
func textOf(v amqp091.Value) (text []byte, ok bool) { return v.Raw, v.Tag == 'S' || v.Tag == 'x' }
