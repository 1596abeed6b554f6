package streamarg

import (
	"math"

	"github.com/warrenmq/warren/protocol/amqp091"
)

// The properties of a subscription in the stream protocol. Its front end passes them to the leader as
// the arguments of a consumer.
const (
	SingleActiveProperty = "single-active-consumer"
	NameProperty         = "name"
	SuperStreamProperty  = "super-stream"
)

// GroupOf returns the group that a subscription joins, and its super stream. Either may be "".
func GroupOf(arguments amqp091.Table) (group, superStream string) {
	text := func(name string) string {
		v, _ := arguments.Lookup(name)
		return string(v.Raw)
	}
	if text(SingleActiveProperty) != "true" {
		return "", ""
	}
	return text(NameProperty), text(SuperStreamProperty)
}

// OffsetType is how the stream protocol says where to start reading.
type OffsetType uint16

// The values are those of the protocol.
const (
	NoOffset OffsetType = iota // only in the answer of a group's member, where it means the subscription's
	FirstOffset
	LastOffset
	NextOffset
	AtOffset
	AtTimestamp // in Unix ms
)

// OffsetSpec is a position in the stream protocol.
type OffsetSpec struct {
	Type  OffsetType
	Value int64 // unsigned for AtOffset
}

// PositionOf converts s.
func PositionOf(s OffsetSpec) Position {
	switch s.Type {
	case FirstOffset:
		return Position{kind: atOffset}
	case LastOffset:
		return Position{kind: last}
	case AtOffset:
		return Position{atOffset, int64(min(uint64(s.Value), math.MaxInt64))}
	case AtTimestamp:
		return Position{atTime, s.Value}
	}
	return Position{kind: next}
}
