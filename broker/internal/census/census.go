// Package census defines what a broker reports for metrics: its own share of the cluster's work.
//
// Only a serving leader lists queues, connections and channels, and a counter grows only for work
// that this node did as the leader. The sum over all nodes therefore counts everything once. No
// counter decreases while the process and the counted object live.
package census

import (
	"context"
	"iter"
	"time"

	"github.com/warrenmq/warren/broker/internal/traffic"
	"github.com/warrenmq/warren/fsm"
)

// Protocol is how a client reaches the broker.
type Protocol uint8

// The protocols. HTTP applies only to logins: as in RabbitMQ, the messages of HTTP clients and
// shovels count as AMQP.
const (
	AMQP Protocol = iota
	Native
	HTTP
)

// Broker is one node's share.
type Broker struct {
	// Traffic holds the counters of all sessions, open or closed, by Protocol.
	Traffic [Native + 1]traffic.Values
	Routed  [Native + 1]uint64 // queues that their publishes reached
	Logins  [HTTP + 1]Logins   // checked on this node, also as a follower
	Churn   fsm.QueueChurn
	Deaths  fsm.Deaths

	CommitLatency time.Duration // of the latest log entry; 0 unless this node is the leader

	// Queues measures the queues one by one; each is valid until the next. It is nil unless this node
	// is the leader. If the leadership ends, it sets Interrupted and ends early.
	Queues      iter.Seq[*Queue]
	Interrupted bool

	Connections []Connection // oldest first
	Channels    []Channel    // in the order of their connections

	// HeadTimestamp returns the timestamp property at the head of one of Queues. It may read from
	// disk, unless ctx has ended.
	HeadTimestamp func(ctx context.Context, q *Queue) (timestamp uint64, ok bool)
	// Cursors measures the cursors of one of Queues that is a stream.
	Cursors func(stream *Queue) []Cursor
}

// Logins counts login attempts by outcome.
type Logins struct{ Succeeded, Failed uint64 }

// Queue describes a queue.
type Queue struct {
	Number      uint64 // higher for a younger queue
	Vhost, Name string // may be invalid UTF-8
	Consumers   int
	Bytes       uint64 // of the bodies, including unacknowledged ones
	FirstLive   uint64 // sequence of the oldest message
	Traffic     traffic.Values
	Usage       fsm.QueueUsage
	Capacity    float64 // share of the recent time in which a consumer could take a message
	Stream      *Stream // nil unless the queue is a stream
}

// Messages returns the number of ready and unacknowledged messages.
func (q *Queue) Messages() uint64 { return uint64(q.Traffic.Sum(traffic.Ready, traffic.Unacked)) }

// Connection describes a client connection.
type Connection struct {
	Name     string // unique within the cluster
	Vhost    string
	Channels int
	Traffic  traffic.Values
}

// Channel describes a channel of a client connection.
type Channel struct {
	Connection, Vhost string
	Number            uint32
	Protocol          Protocol
	Traffic           traffic.Values

	Consumers, Unacked, Unconfirmed       int
	UncommittedPublishes, UncommittedAcks int
	ConsumerPrefetch, ChannelPrefetch     uint32
}
