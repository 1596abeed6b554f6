package proposer

import (
	"time"

	"github.com/warrenmq/warren/fsm"
)

// Completer receives the results of submitted commands. Complete is called in log order, from the
// goroutine that delivers all results, and must not block.
type Completer interface {
	Complete(token uint64, r fsm.Result)
}

// CompleterFunc adapts a function to the Completer interface.
type CompleterFunc func(fsm.Result)

// Complete calls f with the result.
func (f CompleterFunc) Complete(_ uint64, r fsm.Result) { f(r) }

// Submission is one command waiting for a log entry.
type Submission struct {
	// Publish is the command if Command and Prepare are nil. It is stored inline to avoid an
	// allocation per message.
	Publish fsm.Publish
	Command fsm.Command
	// Extended, if set, is logged in place of Publish, which it contains and is scheduled like.
	Extended *fsm.PublishMQTT
	// Prepare, if set, builds the command when the log entry is assembled. The feature level and the
	// cost are taken from Command, which must therefore hold a similar one if they matter.
	Prepare func() fsm.Command
	// Settlement, if set, lets later settlements merge into this one, and determines Size.
	Settlement Mergeable
	Size       int       // estimated encoded size in bytes
	Done       Completer // may be nil
	Token      uint64    // passed to Done
	// Unconfirmed marks a publish whose client may get no confirm; see Queue.AwaitUnanswered.
	Unconfirmed bool
	// Operation, unless 0, is the number that a resumable session gave the command. The log entry names
	// it, so that the session's holder learns the result even if the leader fails.
	Operation uint64
	Lazy      bool // the command may wait to share an entry with others, as acknowledgements do
	Last      bool // no other command may follow this one in its log entry

	fanOut fanOut    // as last estimated
	since  time.Time // time of submission
}

// NewSubmission returns the submission of a command. done may be nil.
func NewSubmission(c fsm.Command, done Completer) Submission {
	return Submission{Command: c, Size: fsm.Size(c), Done: done}
}

// Mergeable is a settle command that can grow until it is placed in a log entry; see Queue.Merge.
// Its methods are called with the proposer's lock held.
type Mergeable interface {
	// Size returns the command's estimated encoded size in bytes.
	Size() int
	// Kind returns how the command settles its messages.
	Kind() fsm.SettleKind
}

// appended returns the number of messages in an fsm.AppendToStream, and 0 for any other command.
func (s *Submission) appended() uint32 {
	if c, ok := s.Command.(*fsm.AppendToStream); ok {
		return c.Messages
	}
	return 0
}

func (s *Submission) isPublish() bool { return s.Command == nil && s.Prepare == nil }
