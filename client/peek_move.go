package client

import (
	"context"
	"strings"
	"time"

	"github.com/warrenmq/warren/protocol/native"
)

// Filter selects the messages that match its routing key pattern and all of its headers. The zero
// value selects every message.
type Filter = native.Filter

// HeaderFilter is a condition on one message header in a [Filter].
type HeaderFilter = native.HeaderFilter

// Peek holds the parameters of [Connection.Peek]. The zero value selects every message.
type Peek struct {
	Offset   uint64 // number of matching messages to skip
	Limit    uint64 // maximum number of messages; 0 means no limit
	Truncate uint32 // maximum bytes of each body; 0 means DefaultTruncate
	Filter   Filter // selects the messages
}

// DefaultTruncate is the number of bytes of each body that [Connection.Peek] returns by default.
const DefaultTruncate = 64 << 10

// The values of [Peeked.State].
const (
	StateReady    = "ready"    // available for delivery
	StateHeld     = "held"     // delivered and unacknowledged, or being settled
	StateDying    = "dying"    // waiting to be dead-lettered
	StateDeferred = "deferred" // not deliverable yet, as during a retry delay
)

var states = map[uint8]string{native.MessageReady: StateReady, native.MessageHeld: StateHeld, native.MessageDying: StateDying,
	native.MessageDeferred: StateDeferred}

// Holder identifies the client to which an unacknowledged message was delivered.
type Holder struct {
	Connection  string    // connection ID, as listed by Connection.Connections
	ClientName  string    // the name given to WithName
	Peer        string    // the client's network address
	Channel     uint32    // channel number
	ConsumerTag string    // empty if the message was fetched with a get
	Since       time.Time // time of the delivery
}

// Peeked is a queued message as seen by [Connection.Peek]. Its Body is cut to [Peek.Truncate]
// bytes. It cannot be acknowledged.
type Peeked struct {
	Message
	Sequence uint64 // sequence number within the queue
	// ID is unique in the cluster. Formatted as "%d-%d", it is the MessageID of a [Delivery] whose
	// publisher set none.
	ID          [2]uint64
	State       string    // StateReady, StateHeld, StateDying or StateDeferred
	Reason      string    // cause of dead-lettering, if State is StateDying
	Holder      *Holder   // the client that has the message; nil if it is not delivered, or is being settled
	Deliveries  uint32    // number of deliveries that ended without an acknowledgement
	Redelivered bool      // the next delivery will be marked as redelivered
	Deaths      uint32    // times dead-lettered, according to the x-death header
	Expires     time.Time // zero if the message does not expire
	Level       uint8     // effective priority in the queue
	Exchange    string    // exchange that the message was published to
	RoutingKey  string    // routing key that it was published with
	BodyBytes   uint64    // size of the complete body
	Cut         bool      // properties are omitted because they do not fit in a frame

	// AMQP10Properties is the properties section of a message from AMQP 1.0, as a JSON object. It is
	// empty if there is none, or if it does not fit in a frame.
	AMQP10Properties []byte
}

func newPeeked(r *native.PeekRow) (*Peeked, error) {
	m, err := decodeMessage(r.Properties, r.Body)
	if err != nil {
		return nil, err
	}
	m.Transient = m.Transient && !r.Cut
	p := &Peeked{Message: m, Sequence: r.Sequence, ID: r.ID, State: states[r.State], Reason: r.Reason, Deliveries: r.Deliveries,
		Redelivered: r.Redeliver, Deaths: r.Deaths, Level: r.Priority, Exchange: r.Exchange, RoutingKey: r.RoutingKey, BodyBytes: r.BodyBytes, Cut: r.Cut,
		AMQP10Properties: r.AMQP10Properties}
	if r.Expires != 0 {
		p.Expires = time.UnixMilli(int64(r.Expires))
	}
	if r.Connection != "" {
		p.Holder = &Holder{Connection: r.Connection, ClientName: r.Client, Peer: r.Peer, Channel: r.Channel, ConsumerTag: r.Consumer,
			Since: time.UnixMilli(int64(r.Since))}
	}
	return p, nil
}

// Peek calls fn for each selected message in a queue, without changing the messages' order,
// delivery counts or redelivered flags. It calls fn sequentially on the calling goroutine, and
// blocks until all messages are visited. If fn returns an error, Peek stops and returns that error.
//
// The result is not a snapshot: messages that are added or removed during the call may or may not
// be seen. Peek returns [ErrNotFound] if the queue does not exist.
func (c *Connection) Peek(ctx context.Context, queue string, p Peek, fn func(*Peeked) error) error {
	if p.Truncate == 0 {
		p.Truncate = DefaultTruncate
	}
	from, skip, left := uint64(0), p.Offset, p.Limit
	for {
		var ok native.PeekOK
		limit := uint32(min(left, 1000)) // 0 lets the broker choose
		if err := c.do(ctx, &call{response: &ok}, func(rid uint64) native.Frame {
			return &native.Peek{Head: native.Head{RID: rid, Channel: controlChannel}, Queue: queue, From: from, Skip: skip, Limit: limit,
				Truncate: p.Truncate, Filter: p.Filter}
		}); err != nil {
			return err
		}
		rows, err := native.DecodeRows[native.PeekRow](ok.Rows)
		if err != nil {
			return err
		}
		for i := range rows {
			m, err := newPeeked(&rows[i])
			if err != nil {
				return err
			}
			if err := fn(m); err != nil {
				return err
			}
		}
		from, skip = ok.Next, skip-min(skip, ok.Skipped)
		left -= min(left, uint64(len(rows)))
		if from == 0 || p.Limit > 0 && left == 0 {
			return nil
		}
	}
}

// Move holds the parameters of [Connection.Move].
type Move struct {
	Queue  string // the source queue
	Filter Filter // selects the messages
	// Target is the kind of destination: [native.MoveToQueue], [native.MoveToExchange],
	// [native.MoveToFirstQueue], [native.MoveToFirstExchange], or [native.MoveToNowhere] to delete
	// the messages. [native.MoveCorruptToNowhere] deletes only corrupt ones.
	Target uint8
	To     string // name of the destination queue or exchange
	Key    string // routing key, if the destination is an exchange
	// Restore gives a dead-lettered message the exchange and routing key that it had before it was
	// first dead-lettered.
	Restore bool
	// Limit is the maximum number of messages to move. Zero means all that are in the queue when
	// the move starts.
	Limit  uint64
	DryRun bool // only count the messages that would be moved
	// Evict lets a full destination drop its oldest messages, as it does for a publish. Otherwise the
	// move stops at any length limit, and [Tally.Reason] begins with QUEUE_FULL.
	Evict bool
}

// Tally counts the results of [Connection.Move]. Matched messages that are not counted as Moved,
// Held or Kept left the queue before they could be moved.
type Tally struct {
	Matched uint64 // selected by the filter
	Moved   uint64 // messages moved or deleted; in a dry run, messages that would have been
	Held    uint64 // not moved, because they are delivered and unacknowledged
	Kept    uint64 // not moved, because they would have reached no queue or a full one, or are corrupt
	Reason  string // a full destination, or else why the first of the Kept messages was not moved
	// Incomplete is true if a response was lost, so that the counts may omit a batch.
	Incomplete bool
	Scheduled  uint64 // the queue's scheduled messages, which a move does not select
}

// Move moves or deletes the selected messages of a queue in batches, and blocks until it is done.
// If progress is not nil, it is called with the running totals after each batch. On an error, Move
// returns the totals so far.
//
// A message leaves its queue and enters the destination in one log entry, so an interrupted move
// neither loses nor duplicates messages. Move continues across a change of leader, although the
// totals are then [Tally.Incomplete]. If [Move.Limit] is set, it returns [ErrOutcomeUnknown]
// instead, because repeating the batch could exceed the limit. Move never affects a message that
// arrives after it has started.
func (c *Connection) Move(ctx context.Context, m Move, progress func(Tally)) (Tally, error) {
	var sum Tally
	f := native.Move{Head: controlHead(0), Queue: m.Queue, Target: m.Target, To: m.To, RoutingKey: m.Key,
		Restore: m.Restore, Filter: m.Filter, DryRun: m.DryRun, Evict: m.Evict}
	if err := c.refuseEviction(ctx, f); err != nil {
		return sum, err
	}
	var seen *native.Observation
	guarded := m.Target != native.MoveCorruptToNowhere // repeating that affects no intact message
	if guarded {
		var err error
		if seen, err = c.observe(ctx, &f); err != nil {
			return sum, err
		}
	}
	for {
		if m.Limit > 0 {
			f.Limit = m.Limit - sum.Moved
		}
		var ok native.MoveOK
		k := &call{response: &ok}
		k.noRetry = !m.DryRun && m.Limit > 0
		if !m.DryRun && guarded {
			c.protect(k, seen)
		}
		if k.guard != nil {
			k.guard.Repeat = true // every batch is limited to the observed queue and messages
		}
		if err := c.do(ctx, k, func(rid uint64) native.Frame { f.RID = rid; return &f }); err != nil {
			return sum, err
		}
		sum.Incomplete = sum.Incomplete || k.resent && !m.DryRun
		sum.Matched += ok.Matched
		sum.Moved += ok.Moved
		sum.Held += ok.Occupied
		sum.Kept += ok.Kept
		sum.Scheduled = ok.Scheduled
		if sum.Reason == "" || strings.HasPrefix(ok.Reason, "QUEUE_FULL") {
			sum.Reason = ok.Reason
		}
		f.From, f.Upto = ok.Next, ok.Upto
		if progress != nil {
			progress(sum)
		}
		if f.From == 0 || m.Limit > 0 && sum.Moved >= m.Limit {
			return sum, nil
		}
	}
}
