// Package drain explains why the messages of a queue are not leaving it. Diagnose is a pure function
// of facts that the broker gathers on request, so deliveries do no work for it.
package drain

import (
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/internal/leader/keyindex"
)

// Window is how long a queue or consumer must make no progress to count as stuck.
const Window = 30 * time.Second

// ReadWindow replaces Window for consumers that do not read their connections. It is shorter, because
// such a connection is closed after 30 s.
const ReadWindow = 10 * time.Second

// State summarizes a Report.
type State string

// The states, from best to worst.
const (
	Empty         State = "empty"
	Draining      State = "draining"       // nothing holds messages back
	Waiting       State = "waiting"        // only due times, retry delays, TTLs, a pause or limits on deliveries do
	Offline       State = "client_offline" // the queue belongs to MQTT clients, none of which is connected
	Busy          State = "busy"           // messages wait for consumers, none of which is stuck
	PartlyStalled State = "partly_stalled" // some messages are stuck while others are processed
	Stalled       State = "stalled"        // some messages are stuck, and none is processed
)

// Severity returns the state's rank, from 0 for Empty to 5 for Stalled. Offline ranks as Waiting.
func (s State) Severity() int {
	if s == Offline {
		s = Waiting
	}
	return slices.Index([]State{Empty, Draining, Waiting, Busy, PartlyStalled, Stalled}, s)
}

// Cause identifies a Reason.
type Cause string

// The causes; docs/reference/statistics.md describes them.
const (
	Unreadable           Cause = "unreadable"
	NoConsumer           Cause = "no_consumer"
	ClientOffline        Cause = "client_offline"
	PrefetchFull         Cause = "prefetch_full"
	ChannelPrefetchFull  Cause = "channel_prefetch_full"
	NoLinkCredit         Cause = "no_link_credit"
	NotReading           Cause = "consumer_not_reading"
	OutputBudget         Cause = "output_budget"
	GroupHeld            Cause = "group_held"
	SingleActiveConsumer Cause = "single_active_consumer"
	Unacknowledged       Cause = "unacknowledged"
	RequeueLoop          Cause = "requeue_loop"
	DeadLetterTargetFull Cause = "dead_letter_target_full"
	DeadLetterUnroutable Cause = "dead_letter_unroutable"
	RetryPending         Cause = "retry_pending"
	TTLPending           Cause = "ttl_pending"
	TTLOverdue           Cause = "ttl_overdue"
	Paused               Cause = "paused"
	RateLimit            Cause = "rate_limit"
	UnackedLimit         Cause = "unacked_limit"
	KeyRateLimit         Cause = "key_rate_limit"
	KeyUnackedLimit      Cause = "key_unacked_limit"
	KeyIndexFull         Cause = "key_index_full"
	CursorBehind         Cause = "cursor_behind"
	CursorOvertaken      Cause = "cursor_overtaken"
)

// Reason is one thing that holds messages back. Fields that do not apply to its cause are zero.
type Reason struct {
	Cause     Cause
	Stuck     bool // the messages are not expected to move unless something changes
	Messages  uint64
	Consumers int
	Groups    int // message groups or, for KeyRateLimit and KeyUnackedLimit, fair keys
	Cursors   int
	RetryAt   time.Time
	Detail    string
	Examples  []Name // up to maxExamples of the consumers concerned, if they are stuck
}

// maxExamples is the number of consumers that a Reason names.
const maxExamples = 5

// Name identifies a consumer. It is zero for one that the viewer may not see.
type Name struct {
	Tag, Connection string
	Provided        string // the start of the name that the client gave its connection
	User            string // "" for a shovel

	Oldest time.Duration // Consumer.Oldest; set only in a Reason
}

// Report is the diagnosis of a queue.
type Report struct {
	State   State
	Reasons []Reason // stuck ones first
	// OldestUnacked is the age of the oldest delivery that an eligible consumer has not settled.
	OldestUnacked time.Duration
	Forecast      Forecast
	// Keys, unless it is nil, describes the fair keys or returns nil. It may read the queue.
	Keys func() *keyindex.Summary
}
