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

	"github.com/warrenmq/warren/broker/internal/format/protocols"
	"github.com/warrenmq/warren/broker/internal/stats/traffic"
	"github.com/warrenmq/warren/fsm"
)

// Protocol is the number of a protocols.Protocol.
type Protocol uint8

// Broker is one node's share.
type Broker struct {
	byProtocol [protocols.Count]ProtocolCounts

	// These arrays repeat the start of ByProtocol. Their lengths are released, so they omit newer
	// protocols.
	Traffic [2]traffic.Values
	Routed  [2]uint64
	Logins  [3]Logins

	Churn  fsm.QueueChurn
	Deaths fsm.Deaths

	// These are the leader's counts of the whole cluster, since it loaded its state.
	Discards []fsm.DiscardCount
	Trash    *fsm.TrashTotals // nil unless this node is the leader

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

// ProtocolCounts holds the counters of one protocol.
type ProtocolCounts struct {
	Traffic traffic.Values // of all sessions, open or closed
	Routed  uint64         // queues that their publishes reached
	Logins  Logins         // checked on this node, also as a follower
}

// ByProtocol returns the counters of each protocol. It and AllProtocols are functions because
// Broker's methods would be part of the public API.
func ByProtocol(c *Broker) *[protocols.Count]ProtocolCounts { return &c.byProtocol }

// AllProtocols returns the sums of Traffic and Routed over ByProtocol.
func AllProtocols(c *Broker) (sum *traffic.Values, routed uint64) {
	sum = new(traffic.Values)
	for p := range c.byProtocol {
		sum.Add(&c.byProtocol[p].Traffic)
		routed += c.byProtocol[p].Routed
	}
	return sum, routed
}

// Logins counts login attempts by outcome.
type Logins struct{ Succeeded, Failed uint64 }

// Queue describes a queue.
type Queue struct {
	Number      uint64 // higher for a younger queue
	Vhost, Name string // may be invalid UTF-8
	Consumers   int
	Paused      bool
	Scheduled   uint64
	Bytes       uint64 // of the bodies, including unacknowledged ones
	FirstLive   uint64 // sequence of the oldest message
	Traffic     traffic.Values
	Usage       fsm.QueueUsage
	Capacity    float64             // share of the recent time in which a consumer could take a message
	Age         time.Duration       // of the oldest ready message
	Discards    *[]fsm.DiscardCount // nil if there are none; a slice would make Queue incomparable
	Stream      *Stream             // nil unless the queue is a stream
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
