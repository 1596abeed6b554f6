package fsm

import (
	"crypto/sha256"
	"encoding/binary"

	"github.com/warrenmq/warren/fsm/internal/tables/dedup"
)

// GroupByRoutingKey is the x-group-key value that groups messages by routing key. Any other value
// names a header.
const GroupByRoutingKey = "routing-key"

// Grouping assigns the messages of a queue to message groups, as configured by x-group-key.
type Grouping struct{ by string }

// Group identifies a message group within a queue.
type Group [2]uint64

// Grouping returns the queue's grouping. ok is false if the queue has no x-group-key.
func (q *QueueInfo) Grouping() (g Grouping, ok bool) {
	f := q.argument("x-group-key")
	if f == nil || f.Tag != 'S' || len(f.Value) == 0 {
		return g, false
	}
	g.by = string(f.Value)
	return g, true
}

// Of returns the group of a message. ok is false if the message lacks the group header. Header
// values are compared as for deduplication.
func (g Grouping) Of(m *Message) (group Group, ok bool) {
	if g.by == GroupByRoutingKey {
		sum := sha256.Sum256([]byte(m.RoutingKey))
		return Group{binary.BigEndian.Uint64(sum[:]), binary.BigEndian.Uint64(sum[8:])}, true
	}
	k, ok := dedup.KeyOf(m.Properties, g.by)
	return Group(k), ok
}
