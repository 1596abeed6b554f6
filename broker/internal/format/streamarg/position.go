package streamarg

import (
	"errors"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// Position says where to start reading a stream. The zero value is the next message.
type Position struct {
	kind  positionKind
	value int64 // an offset, a time in Unix ms, or an age in ms
}

type positionKind uint8

const (
	next positionKind = iota
	last
	atOffset
	atTime
	atAge
)

// ErrPosition is the error of ParsePosition.
var ErrPosition = errors.New("expected first, last, next, an offset, an RFC 3339 time, or an interval such as 90m")

// ParsePosition parses a position that an operator wrote.
func ParsePosition(text string) (Position, error) {
	text = strings.TrimSpace(text)
	if p, ok := namedPosition(text); ok {
		return p, nil
	}
	if offset, err := strconv.ParseUint(text, 10, 63); err == nil {
		return Position{atOffset, int64(offset)}, nil
	}
	if t, err := time.Parse(time.RFC3339, strings.ToUpper(text)); err == nil {
		return Position{atTime, t.UnixMilli()}, nil
	}
	return Position{}, ErrPosition
}

// namedPosition parses the strings that x-stream-offset accepts.
func namedPosition(text string) (Position, bool) {
	switch strings.ToLower(text) {
	case "first":
		return Position{kind: atOffset}, true
	case "last":
		return Position{kind: last}, true
	case "next":
		return Position{kind: next}, true
	}
	ms, ok := fsm.ParseInterval(text)
	return Position{atAge, ms}, ok
}

// positionOf converts a value of x-stream-offset.
func positionOf(v amqp091.Value) (Position, bool) {
	if t, ok := v.Time(); ok {
		seconds := min(uint64(t.Unix()), math.MaxInt64/1000) // unsigned on the wire
		return Position{atTime, int64(seconds) * 1000}, true
	}
	if offset, ok := v.Int(); ok {
		return Position{atOffset, max(offset, 0)}, true
	}
	if text, ok := textOf(v); ok {
		return namedPosition(string(text))
	}
	return Position{}, false
}

// Resolve returns the sequence of the position in a stream, clamped to the retained messages. now is
// the cluster clock. It returns 0 if the stream does not exist.
func (p Position) Resolve(m *fsm.Machine, stream uint64, now int64) uint64 {
	switch p.kind {
	case atTime:
		return m.SeekStream(stream, m.ClusterTime(p.value))
	case atAge:
		return m.SeekStream(stream, now-p.value)
	}
	info, ok := m.Stream(stream)
	switch {
	case !ok:
		return 0
	case p.kind == last:
		return max(info.Next-1, info.First)
	case p.kind == atOffset:
		return min(max(Sequence(uint64(p.value)), info.First), info.Next)
	}
	return info.Next
}

// Offset returns the offset under which clients know the message with a sequence.
func Offset(sequence uint64) uint64 { return sequence - 1 }

// Sequence is the inverse of Offset.
func Sequence(offset uint64) uint64 { return offset + 1 }
