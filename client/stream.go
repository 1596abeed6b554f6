package client

import (
	"fmt"
	"maps"
	"math"
	"strconv"
	"time"
)

// FilterValueHeader is the message header, a string, that [StreamOptions.Filter] compares.
const FilterValueHeader = "x-stream-filter-value"

// The consumer arguments of a stream. offsetName is also the header that carries a delivery's offset.
const (
	offsetName          = "x-stream-offset"
	cursorName          = "x-stream-cursor"
	filterName          = "x-stream-filter"
	matchUnfilteredName = "x-stream-match-unfiltered"
)

// StreamOptions configure the consumer of a stream, which is a queue declared with the argument
// x-queue-type "stream". If any of them is set, consuming another kind of queue fails with
// [ErrPreconditionFailed].
type StreamOptions struct {
	// Start is where the consumer begins, unless its cursor exists. The default is the next message.
	Start Position
	// Cursor names a position that the cluster stores and that acknowledgements advance. The consumer
	// resumes there, also after a reconnection, so delivery is at least once. Of several consumers
	// with the same cursor, only the oldest receives messages.
	//
	// Without a cursor, the consumer receives each message once, in order: after a reconnection it
	// continues behind the last delivery that the application has received. Deliveries must still be
	// settled, but that only makes room in the prefetch, and a requeue has no other effect.
	Cursor string
	// Filter selects the messages whose [FilterValueHeader] is one of these values. Empty selects all.
	Filter []string
	// MatchUnfiltered makes Filter also select the messages without that header.
	MatchUnfiltered bool
}

// A Position says where to start reading a stream. One outside the retained messages selects the
// first or the next message, whichever is nearer. The zero value leaves the position unset.
type Position struct {
	keyword string // first, last, next or an interval
	kind    positionKind
	number  int64 // an offset, or a time in Unix seconds
}

type positionKind uint8

const (
	unset positionKind = iota
	byKeyword
	byOffset
	byTime
)

// FromFirst starts at the oldest retained message.
func FromFirst() Position { return Position{kind: byKeyword, keyword: "first"} }

// FromLast starts at the newest message.
func FromLast() Position { return Position{kind: byKeyword, keyword: "last"} }

// FromNext starts at the next message to be published.
func FromNext() Position { return Position{kind: byKeyword, keyword: "next"} }

// FromOffset starts at the message with an offset; see [Delivery.Offset].
func FromOffset(offset uint64) Position {
	return Position{kind: byOffset, number: int64(min(offset, math.MaxInt64))}
}

// FromTime starts at the first message that arrived at or after t, rounded down to a second.
func FromTime(t time.Time) Position { return Position{kind: byTime, number: max(t.Unix(), 0)} }

// FromAge starts at the first message that is at most this old by the leader's clock. age is rounded
// up to a second. If it is not positive, FromAge is [FromNext].
func FromAge(age time.Duration) Position {
	if age <= 0 {
		return FromNext()
	}
	return Position{kind: byKeyword, keyword: strconv.FormatInt(int64((age-1)/time.Second)+1, 10) + "s"}
}

// arguments returns the consumer arguments that the options stand for.
func (o *StreamOptions) arguments() map[string]any {
	all := map[string]any{}
	switch p := o.Start; p.kind {
	case byKeyword:
		all[offsetName] = p.keyword
	case byOffset:
		all[offsetName] = p.number
	case byTime:
		all[offsetName] = time.Unix(p.number, 0)
	}
	if o.Cursor != "" {
		all[cursorName] = o.Cursor
	}
	if len(o.Filter) > 0 {
		values := make([]any, len(o.Filter))
		for i, value := range o.Filter {
			values[i] = value
		}
		all[filterName] = values
	}
	if o.MatchUnfiltered {
		all[matchUnfilteredName] = true
	}
	return all
}

// arguments returns all arguments of the consumer in a new map, and whether o.Stream has added any.
func (o *ConsumeOptions) arguments() (all map[string]any, needsStream bool, err error) {
	all = o.Stream.arguments()
	for name := range all {
		if _, twice := o.Arguments[name]; twice {
			return nil, false, fmt.Errorf("%w: both Stream and Arguments set %s", ErrPreconditionFailed, name)
		}
	}
	needsStream = len(all) > 0
	maps.Copy(all, o.Arguments)
	all, err = convertTable(all, convertSetting)
	return all, needsStream, err
}

// Offset returns the message's position in its stream. Offsets start at 0 and never change. ok is
// false if the message was not delivered from a stream.
func (d *Delivery) Offset() (offset uint64, ok bool) { return d.offset, d.fromStream }

// StartOffset returns the offset at which the consumer began to read its stream, or where its cursor
// was at that time. ok is false if the queue is not a stream.
func (s *Consumer) StartOffset() (offset uint64, ok bool) { return s.stream.start, s.stream.id != 0 }
