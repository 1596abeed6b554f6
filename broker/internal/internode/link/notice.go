package link

import (
	"time"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/fsm"
)

// NoticeKind selects what a Notice does. The values are sent between nodes and never change.
type NoticeKind uint8

// The kinds of notices, with the fields of Notice that each uses.
const (
	Close        NoticeKind = iota + 1 // Interrupted; ends the session
	CloseChannel                       // Channel, Interrupted
	DropUpload                         // Number
	Configure                          // Channel, Settings
	Take                               // Channel, Tags: a transaction settles the deliveries, so they no longer time out
	PutBack                            // Channel, Tags: undoes Take
	Hold                               // a publish is about to be sent; see broker.Session.HoldPublish
	Release                            // ends one Hold
	Flush                              // the client waits for the earlier operations
	Abort                              // Number (a request whose caller has gone); it is still answered
	ReplyTaken                         // Origin, Number (its operation), Outcome
	Count                              // Channel, Counts; on lane 0 for a closed session, with Number (its vhost) and Protocol
	SetLimit                           // Channel, Limit; it has no Op, and the leader does not retain it
	Withheld                           // Number (a queue), Tags (sequences), Outcome (why); only for traces, and older releases ignore it
	Progressed                         // Channel, Progress
	ReleaseGroup                       // Channel, Progress (only its consumer); valid only on the link that was current at the time
)

// IsAwaited reports whether Holder.Applied answers the notice. A client can repeat those at will, so
// the holder must count them. Other notices get no answer.
func (k NoticeKind) IsAwaited() bool { return k >= Close && k <= Release }

// Notice is an operation that cannot fail, and that is harmless to repeat.
type Notice struct {
	_msgpack struct{} `msgpack:",omitempty"` //lint:ignore U1000 read by the encoder

	Op       uint64
	Kind     NoticeKind
	Channel  uint32
	Number   uint64
	Tags     []fsm.Run
	Origin   *fsm.Session
	Outcome  *Outcome
	Settings *Settings
	Counts   *Counts
	Limit    *Limit
	Progress *ReadProgress
	Discards []Discard       // with Count; older releases neither send nor read them
	Waits    []time.Duration // with Count, by waits.Reason; older releases neither send nor read them
	Protocol string          // a protocols.Protocol.Name; older releases send none, and mean AMQP 0-9-1

	Interrupted bool // the holder's node has ended the connection or channel; older releases neither send nor read it
}

// Limit sets the link credit of a consumer, and stops its drain if one is running. It is answered
// even if the consumer does not exist.
type Limit struct {
	Consumer uint64 // a Subscription.ID, or 0 for direct replies, which the holder limits
	Tag      string
	Total    uint64 // deliveries allowed since the consumer started
	Token    uint64 // unless 0, asks for the event LimitApplied
	Drain    bool   // before that event, deliver what is ready and lower the limit to the deliveries
	Confirm  bool   // asks for the event LimitsConfirmed
}

// Settings holds a channel's prefetch counts and mode.
type Settings struct {
	Prefetch, Limit        uint32 // for each new consumer, and for the whole channel
	Confirm, Transactional bool
	LinkCredit             bool `msgpack:",omitempty"` // consumers have a Limit instead of Prefetch
}

// Counts holds what only a front end can count. The counters are increments.
type Counts struct {
	_msgpack struct{} `msgpack:",omitempty"` //lint:ignore U1000 read by the encoder

	Published, WithConfirms int64 // publishes without and with a confirm
	Confirmed, Refused      int64
	Returned, Dropped       int64 // unroutable messages
	Uncommitted             int64 // current publishes in the channel's transaction
	Unfinished              int64 // current bytes of the session's incomplete messages

	Socket *Socket // only for channel 0
}

// EventKind selects what an Event reports. The values are sent between nodes and never change.
type EventKind uint8

// The kinds of events, with the fields of Event that each uses. The first three use lane 0.
const (
	Ready           EventKind = iota + 1 // Number (see Invalidate); the reported sessions have resumed or ended
	Alarm                                // Reason and Short; both are empty once publishes are not blocked
	Invalidate                           // Number (the new Target.Version)
	End                                  // Reason, Loss
	Gate                                 // On: publishes need Admit
	Cancelled                            // Channel, Number (the consumer's ID), Cause, Timeout
	Expired                              // Channel, Tags, Timeout: the deliveries timed out and were requeued
	Restamped                            // Channel, Number (the consumer's ID), Stamp
	Recorded                             // the session's record is written
	Receipts                             // Receipts: all that SessionState.After asked for
	Skipped                              // Channel, Number (the consumer's ID), Next: a stream's consumer has skipped messages
	LimitApplied                         // Number (a Limit.Token); follows the deliveries under earlier limits
	LimitsConfirmed                      // a Limit with Confirm has arrived
	Progress                             // Number (the leader's applied index), on lane 0; earlier releases ignore it
	Activity                             // Channel, Number (the consumer's ID), On: it is the single active one; earlier releases ignore it
	Forget                               // Reason (a user), on lane 0: drop its cached answers and open logins; earlier releases ignore it
	OpenLogin                            // Login, on lane 0; earlier releases ignore it
	Decided                              // Decisions: add them to SessionState.Decisions; earlier releases ignore it
	AccessChanged                        // the permissions of a stream client's user have changed
	CloseSoon                            // Reason: an operator closes a stream client, whose node may still store its offsets
)

// Event is a message that the leader sends on its own initiative.
type Event struct {
	_msgpack struct{} `msgpack:",omitempty"` //lint:ignore U1000 read by the encoder

	Kind          EventKind
	Channel       uint32
	Number        uint64
	On            bool
	Reason, Short string
	Cause         uint8 // a broker.Cause
	Timeout       time.Duration
	Tags          []fsm.Run
	Stamp         Stamp
	Receipts      []Receipt
	Loss          Loss
	Next          uint64 // see StreamState
	Login         *auth.LoginChange
	Decisions     []byte // from webservice.Decisions
}
