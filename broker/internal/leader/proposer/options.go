package proposer

import (
	"sync/atomic"

	"github.com/warrenmq/warren/broker/internal/format/failure"
	"github.com/warrenmq/warren/broker/internal/leader/follow"
	"github.com/warrenmq/warren/broker/internal/limit/consumerlag"
	"github.com/warrenmq/warren/broker/internal/limit/flow"
	"github.com/warrenmq/warren/broker/internal/stats/latency"
	"github.com/warrenmq/warren/fsm"
)

const (
	maxProposals     = 2 // maximum number of log entries in flight
	maxEntryCommands = 2048
	// maxQueueBytes and maxQueueCommands bound a submission queue's unfinished commands. Beyond
	// them, the client's socket is not read.
	maxQueueBytes    = 4 << 20
	maxQueueCommands = 32_768
	// maxLingerBytes is the total size of queued commands at which a log entry is proposed without
	// waiting for more.
	maxLingerBytes = 64 << 10
	// largeCommandBytes is the average size from which an entry's time is spent mostly on the disk
	// and the network, so that overlapping entries helps consumers too.
	largeCommandBytes = 16 << 10
	// TurnBytes is how much one submission queue may add to an entry before the next is served.
	TurnBytes = 32 << 10
)

// The reply codes of commands that fail because the leadership has ended.
const (
	NotLeader      fsm.Code = 600 // the command was not written
	LeadershipLost fsm.Code = 602 // the command's outcome is unknown
)

// The reply texts for NotLeader and LeadershipLost.
const (
	notLeaderText      = "NOT_LEADER - this node is no longer the leader"
	leadershipLostText = "LEADERSHIP_LOST - the leader changed before the outcome was known"
)

// Options holds the dependencies and settings of a Proposer. Pointers and functions are required
// unless stated otherwise.
type Options struct {
	Node    Node
	Machine *fsm.Machine
	Clock   *Clock
	Pacer   *flow.Pacer
	Stats   *Stats

	Term        uint64
	LastBatch   uint64 // the last batch number already used in Term
	EntryBytes  int    // size at which an entry is full
	MaxInFlight int    // limit on the unfinished bytes of all clients' queues
	Overlap     bool   // allow two full entries in flight even while messages are being consumed

	// MaxUnwritten is the size of the copies outside message files above which fan-out is delayed, or 0.
	MaxUnwritten uint64
	// MaxCopies, which may be nil, returns the limit on the copies of one transaction, or 0 for none.
	MaxCopies func() int64
	// Governor, which may be nil, returns the governor of a message queue, or nil. It must not block.
	Governor func(queue uint64) *consumerlag.Governor

	// Fail is called when Raft reports an error for an entry. It must close the channel Failed,
	// which stops the Proposer from proposing further entries.
	Fail   func(error)
	Failed <-chan struct{}
	// BeforeResults and AfterResults are called for each applied entry, before and after its
	// Completers. They must not block or retain the argument.
	BeforeResults, AfterResults func(*fsm.Applied)
	// Events, which may be nil, is called for each applied entry before its Completers. user returns
	// the Owner.User of the queue that submitted a command, and is valid only during the call. Events
	// must not block.
	Events func(events fsm.Events, user func(command int) string)
	// Tracing, unless nil, learns who submitted each command, and which publishes the proposer refuses.
	Tracing *follow.Hub
}

// Stats holds a Proposer's metrics. Successive proposers may share one.
type Stats struct {
	Confirms, Entries, Commands, EntryBytes atomic.Uint64

	LastCommit atomic.Int64 // nanoseconds from proposing the latest entry to applying it

	Wait   latency.Histogram // from submitting a command to proposing it
	Commit latency.Histogram // from proposing an entry to applying it

	// Confirm is the time from submitting a publish to delivering its result. One publish of each
	// entry is timed, and stands for all that the entry confirms.
	Confirm latency.History
}

// Node is the part of a Raft node that a Proposer uses.
type Node interface {
	Propose(entry []byte, done func(error))
}

// TrackingNode is a Node that reports when Raft accepts an entry. With any other Node, only one
// entry is in flight at a time.
type TrackingNode interface {
	ProposeTracked(entry []byte, accepted func(), done func(error))
}

// NotLeaderError returns the error for a request whose leadership has ended.
func NotLeaderError() error { return &failure.Error{Code: NotLeader, Message: notLeaderText} }
