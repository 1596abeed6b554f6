package broker

import (
	"context"

	"github.com/warrenmq/warren/broker/internal/leader/redrive"
)

// Move is a request to move or delete up to Limit messages of a Queue that match a Filter.
type Move = redrive.Move

// Moved is the result of one step of a Move. It counts the messages that were Matched, Moved,
// unacknowledged (Held), or Kept for a Reason.
type Moved = redrive.Moved

// Target is the kind of destination of a Move.
type Target = redrive.Target

// The targets of a Move, numbered as in the native protocol.
const (
	TargetQueue         = redrive.TargetQueue         // the queue Move.To
	TargetExchange      = redrive.TargetExchange      // the exchange Move.To, with routing key Move.Key
	TargetFirstQueue    = redrive.TargetFirstQueue    // the queue in which the message was first dead-lettered
	TargetFirstExchange = redrive.TargetFirstExchange // the exchange and routing key that led to that queue
	TargetNowhere       = redrive.TargetNowhere       // delete the messages
	// TargetCorruptNowhere deletes only the messages that no node can read, also from a stream. An
	// empty Move.Queue selects the whole vhost. Move.From and Move.Upto must be 0 in the first step.
	TargetCorruptNowhere = redrive.TargetCorruptNowhere
)

// Move performs one bounded step of a move. The caller repeats it with the returned Next and Upto
// until Next is 0.
//
// Each message leaves its queue and enters its destination in the same log entry, so it is never
// lost or duplicated and a step can safely be repeated. Unacknowledged messages and those that
// would reach no queue stay where they are. Messages keep their order, but their delivery count and
// TTL start afresh. Unless Move.Evict is set, the move stops at any length limit of a destination.
func (s *Session) Move(ctx context.Context, m Move) (*Moved, error) {
	step := redrive.Step{Move: m, Session: s.ID, Machine: s.machine, Reader: s.leadership.reader,
		Submissions: s.submissions, Permit: s.permit, Admission: &s.admission, Barrier: s.readBarrier,
		FindSource: s.findQueue, FindTarget: s.queue, FindTrash: s.trashEntry, DispatcherOf: s.leadership.dispatcher,
		Upload: s.uploadStored, FinishUpload: s.uploads.Finish}
	return step.Run(ctx)
}
