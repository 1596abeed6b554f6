package redrive

import (
	"log/slog"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/format/failure"
	"github.com/warrenmq/warren/broker/internal/leader/browse"
	"github.com/warrenmq/warren/fsm"
)

// Target is the kind of destination of a Move.
type Target uint8

// The targets, numbered as in the native protocol. Package broker describes them.
const (
	TargetQueue          Target = 0
	TargetExchange       Target = 1
	TargetFirstQueue     Target = 2
	TargetFirstExchange  Target = 3
	TargetNowhere        Target = 4
	TargetCorruptNowhere Target = 5
)

// Move is a request to move or delete messages of a queue.
type Move struct {
	Queue   string
	Filter  browse.Filter
	Target  Target
	To, Key string
	Restore bool   // restore a dead letter's original exchange and routing key
	From    uint64 // first sequence to consider; 0 for the first message
	Upto    uint64 // last sequence to consider; 0 for the last message
	Limit   uint64 // maximum number of messages to move; 0 for no limit
	DryRun  bool   // count the messages without moving them
	Evict   bool   // let a full destination drop messages, instead of stopping at its limit
	Delayed bool   // Queue names an exchange, whose delayed messages are deleted with TargetNowhere
	// Scheduled selects the queue's scheduled messages, for TargetQueue or TargetNowhere. With it and with
	// Delayed, From and Upto are opaque.
	Scheduled bool
	// Trash is the ID of an entry in the trash, which takes the place of Queue. It needs TargetQueue. From
	// and Upto are opaque.
	Trash uint64
	// Restorable makes TargetNowhere use the trash, from fsm.LevelFullTrash on.
	Restorable bool
}

// Moved is the result of one step of a Move. Matched messages that are not counted in Moved, Held
// or Kept had already left the queue.
type Moved struct {
	Matched uint64 // messages that matched the filter
	Moved   uint64 // messages moved, or that a dry run would move
	Held    uint64 // messages skipped because they are unacknowledged
	Kept    uint64 // messages skipped because they would reach no queue or a full one, are corrupt, or need a permission
	Reason  string // a full destination, or else why the first message in Kept was skipped
	Next    uint64 // Move.From for the next step; 0 when the move is complete
	Upto    uint64 // Move.Upto for the next step
	// Scheduled is the number of the queue's scheduled messages, if the move does not select them.
	Scheduled uint64
}

func (m *Move) check() error {
	if m.Target > TargetNowhere {
		return failure.Errorf(fsm.PreconditionFailed,
			"PRECONDITION_FAILED - invalid move target %d; use a queue (0), an exchange (1), the "+
				"original queue (2), the original exchange (3) or nowhere (4)", m.Target)
	}
	if len(m.Key) > fsm.MaxNameBytes {
		return failure.Errorf(fsm.PreconditionFailed,
			"PRECONDITION_FAILED - a routing key of %d bytes is longer than %d", len(m.Key), fsm.MaxNameBytes)
	}
	return browse.Check(&m.Filter)
}

// permitMove requires what consuming the messages and publishing them again would. The exchanges
// that dead letters return to are checked for each message.
func (m *Step) permitMove() error {
	if err := m.Permit.Queue(auth.Read, m.Queue); err != nil {
		return err
	}
	switch m.Target {
	case TargetQueue, TargetFirstQueue:
		return m.Permit.Exchange(auth.Write, "")
	case TargetExchange:
		return m.Permit.Routing(m.To, m.Key, nil)
	}
	return nil
}

// audit logs the step. moved is nil if the step failed before it began.
func (m *Step) audit(moved *Moved, err error) {
	action, count := "messages.move", uint64(0)
	switch m.Target {
	case TargetFirstQueue, TargetFirstExchange:
		action = "messages.redrive"
	case TargetNowhere, TargetCorruptNowhere:
		action = "messages.delete"
	}
	details := []slog.Attr{slog.String("vhost", m.Permit.Vhost.Name), slog.String("name", m.Queue), slog.String("to", m.To)}
	if m.Trash != 0 {
		action, details = "trash.restore", append(details, slog.Uint64("id", m.Trash))
	} else if m.Delayed {
		action = "messages.delete_delayed"
	} else if m.Scheduled {
		action += "_scheduled"
	}
	if moved != nil {
		count = moved.Moved
	}
	m.Permit.Audit(action, &err, append(details, slog.Uint64("messages", count))...)
}
