package link

import (
	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/format/streamarg"
	"github.com/warrenmq/warren/fsm"
)

// This file holds the messages for the stream protocol, which need fsm.LevelStreamProtocol.

// MaxStreamsQueried limits the names in a StreamQuery.
const MaxStreamsQueried = 1024

// StreamQuery is the argument of QueryStreams and QueryPartitions. Their answers reflect everything that
// was confirmed to any client, and the session's earlier operations.
type StreamQuery struct {
	_msgpack struct{} `msgpack:",omitempty"` //lint:ignore U1000 read by the encoder

	Names []string
	Needs []auth.Permission // any one of these, on each stream and on a super stream's exchange

	Reference *string              // the name of a publisher and of a stored offset
	Start     streamarg.OffsetSpec // to resolve
	Key       *string              // selects partitions by their binding key

	// Recheck marks a query for running subscriptions. Its answer also reflects every entry that any node has
	// applied, which a follower can do before the leader. It is empty if no permission can have changed.
	Recheck bool
}

// StreamInfo answers QueryStreams for one name.
type StreamInfo struct {
	_msgpack struct{} `msgpack:",omitempty"` //lint:ignore U1000 read by the encoder

	Outcome            Outcome // fsm.NotFound also for a queue that is not a stream
	Number             uint64
	First, Next, Start uint64  // sequences
	LastID, Offset     *uint64 // of StreamQuery.Reference; nil if there is none
	Ages               bool    // it has a max-age, the only limit that removes its last message
}

// StoredOffset is an offset for StoreOffsets.
type StoredOffset struct {
	Stream, Name string
	Number       uint64 // of the stream; 0 for whichever has the name
	Offset       uint64
}

// ReadProgress is what a consumer that reads on its own node has done since its last notice.
type ReadProgress struct {
	Consumer          uint64 // a Subscription.ID
	Tag               string
	Next              uint64 // sequence
	Delivered, Missed uint64
}

// GroupMember is the part of a StreamState that only a consumer in a group has.
type GroupMember struct {
	Name      string
	Partition uint32
	Active    bool // the holder has received an Activity that is On, and has sent no ReleaseGroup since
}

func appendAppends(b []byte, p *Publishes) []byte {
	b = appendUints(append(b, typeAppend), p.First, uint64(p.Channel))
	for i := range p.List {
		c := p.List[i].Append
		b = appendBytes(appendBytes(b, p.List[i].RoutingKey), c.Publisher)
		b = appendUints(b, c.Queue, bit(c.Continues), c.Previous, uint64(c.Messages), uint64(len(c.Entries)))
		if i < len(p.List)-1 { // the stream sends the last entries without a copy
			b = append(b, c.Entries...)
		}
	}
	return b
}

func (d *leaderDecoder) streamAppend(r *reader) Publication {
	return Publication{RoutingKey: d.names.String(r.bytes()), Append: &fsm.AppendToStream{Publisher: d.names.String(r.bytes()),
		Queue: r.uint(), Continues: r.uint() != 0, Previous: r.uint(), Messages: uint32(r.uint()), Entries: r.bytes()}}
}
