package link

import (
	"cmp"
	"time"

	"github.com/warrenmq/warren/fsm"
)

// Report lists a holder's open sessions, as they were before their unanswered operations.
type Report struct {
	Sessions []SessionState
}

// SessionState describes a session in a Report.
type SessionState struct {
	Lane     uint64
	ID       fsm.Session
	Recorded bool // the session's record was written, so the session has ended if there is none
	// After, unless 0, is a log index. Earlier leaders have left operations unanswered, and any of them
	// that took effect is in a later entry.
	After     uint64
	Identity  []byte
	Client    Client
	Vhost     fsm.VhostInfo
	Connected time.Time
	Channels  []ChannelState
	Spent     int64 // how far the session's credit is below InitialCredit, in bytes
	// Decisions has the web service's answers to the questions of earlier leaders.
	Decisions []byte `msgpack:",omitempty"`
}

// Receipt is the result of Count consecutive operations that took effect, from number First on.
type Receipt struct {
	_msgpack struct{} `msgpack:",omitempty"` //lint:ignore U1000 read by the encoder

	First           uint64
	Count           uint32
	Outcome         Outcome
	Queue, Messages uint64    // as in fsm.Result
	Parts           []Outcome // of a transaction's commands
}

// ChannelState describes a channel in a Report.
type ChannelState struct {
	Number   uint32
	Settings Settings
	LastTag  uint64
	Refused  uint64 // the first publish that has failed, after which the others are discarded; 0 if none

	ReplyTag, ReplyAddress string `msgpack:",omitempty"`

	Consumers []Subscription `msgpack:",omitempty"`
	Holdings  Holdings       `msgpack:",omitempty"` // ascending by tag
}

// Subscription describes a consumer that the leader has started.
type Subscription struct {
	ID       uint64 // the operation that started it
	Number   uint64 // of the queue
	Consumer Consumer
	Prefetch uint32
	Stamp    Stamp
	Leaving  bool         // an unanswered operation cancels the consumer
	Retired  bool         // the consumer was cancelled, but still has deliveries
	Stream   *StreamState `msgpack:",omitempty"` // nil unless the queue is a stream

	Limit, Delivered uint64 `msgpack:",omitempty"` // only in a report, with Settings.LinkCredit
}

// StreamState is the position and the options of a stream's consumer. The leader sets it when the
// consumer starts, and the holder keeps it current.
type StreamState struct {
	Next            uint64 // sequence after the last message delivered or skipped; 0 if the cursor decides
	Filter          []string
	MatchUnfiltered bool
	Expression      []byte `msgpack:",omitempty"`
	Fingerprint     uint64 // of the filter; it outlives Filter when the consumer is retired
	Cursor          string
	CursorNumber    uint64
	Requeued        []uint64    // only in a report: a cursor's requeued messages that were not delivered again
	Member          GroupMember `msgpack:",omitempty"`
}

// Stamp orders consumers by when they joined their queues, across leaders.
type Stamp struct {
	Fence, Number uint64
}

// Compare returns -1, 0 or 1 if s is earlier than, equal to or later than other.
func (s Stamp) Compare(other Stamp) int {
	return cmp.Or(cmp.Compare(s.Fence, other.Fence), cmp.Compare(s.Number, other.Number))
}

// Holding is a delivery that is unacknowledged, or whose settlement is unanswered. Each requeue
// changes a message's delivery count, so the delivery is still valid if Count is current.
type Holding struct {
	Tag             uint64 // the client's tag, which is also the leader's from now on
	Queue, Sequence uint64
	Consumer        uint64 // a Subscription.ID, or 0 for a get
	Count           uint32
	Age             time.Duration // since the delivery, without pauses
	State           HoldingState
}

// HoldingState is what the client has done with a delivery.
type HoldingState uint8

// The values of a HoldingState.
const (
	Unacked     HoldingState = iota
	Settling                 // an unanswered operation settles it
	Uncommitted              // a transaction settles it
)

// Holdings has a compact encoding, because a report may list millions of deliveries.
type Holdings []Holding

// MarshalBinary implements encoding.BinaryMarshaler.
func (list Holdings) MarshalBinary() ([]byte, error) {
	var b []byte
	for i := range list {
		h := &list[i]
		b = appendUints(b, h.Tag, h.Queue, h.Sequence, h.Consumer, uint64(h.Count),
			uint64(max(h.Age, 0)/time.Millisecond), uint64(h.State))
	}
	return b, nil
}

// UnmarshalBinary implements encoding.BinaryUnmarshaler.
func (list *Holdings) UnmarshalBinary(b []byte) error {
	r := reader{b: b}
	for *list = nil; len(r.b) > 0; {
		*list = append(*list, Holding{Tag: r.uint(), Queue: r.uint(), Sequence: r.uint(), Consumer: r.uint(),
			Count: uint32(r.uint()), Age: time.Duration(r.uint()) * time.Millisecond, State: HoldingState(r.uint())})
	}
	return r.finish()
}

// AppendTag adds a tag to a list of runs.
func AppendTag(runs []fsm.Run, tag uint64) []fsm.Run {
	if last := len(runs) - 1; last >= 0 && runs[last].To+1 == tag {
		runs[last].To = tag
		return runs
	}
	return append(runs, fsm.Run{From: tag, To: tag})
}
