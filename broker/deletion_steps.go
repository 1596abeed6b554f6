package broker

import (
	"context"
	"errors"
	"math"
	"slices"

	"github.com/warrenmq/warren/broker/internal/leader/proposer"
	"github.com/warrenmq/warren/broker/internal/leader/term"
	"github.com/warrenmq/warren/fsm"
)

// deletionStep returns the commands of one log entry that remove part of a large object, and the
// size of the object. It returns no commands once the object is small.
type deletionStep func() (commands []fsm.Command, size int)

// deleteInSteps applies steps until the rest of an object no longer delays other clients, or clients
// add to it as fast, and then applies last.
func (s *Session) deleteInSteps(ctx context.Context, step deletionStep, last fsm.Command) error {
	if commands, _ := step(); len(commands) == 0 {
		_, err := s.submissions.Call(ctx, last)
		return err
	}
	// The client's earlier publishes must be routed before a binding is removed.
	if err := s.submissions.WaitVisible(ctx); err != nil {
		return err
	}
	// The queue and the context outlive the client, which must not leave half an object behind.
	ctx, queue := context.WithoutCancel(ctx), s.leadership.proposer.NewQueue()
	queue.SetOwner(proposer.Owner{User: s.Client.User, Client: s.traced})
	for before := math.MaxInt; ; {
		commands, size := step()
		if len(commands) == 0 || size >= before {
			break
		}
		before = size
		if err := queue.Submit(ctx, true, submissionsOf(commands)...); err != nil {
			return err
		}
		if err := queue.Wait(ctx); err != nil {
			return err
		}
	}
	_, err := s.submissions.Call(ctx, last) // leaves a receipt for a resumable session
	if errors.Is(err, proposer.ErrSealed) {
		_, err = queue.Call(ctx, last)
	}
	return err
}

// deleteExclusiveQueues submits the deletion of the session's exclusive queues, unless ClientGone
// can delete them. It waits between steps, because the submissions for very many queues would take
// much memory.
func (s *Session) deleteExclusiveQueues() {
	if s.attachment != nil && s.attachment.closeOp == 0 {
		return // the session may resume, or forcedEnd has done it
	}
	wait := s.attachment == nil // otherwise the caller serves all sessions of a member
	for step := range slices.Chunk(s.machine.ExclusiveDeletions(ownerOf(s)), term.DropStep) {
		if s.submissions.Submit(context.Background(), false, submissionsOf(step)...) != nil ||
			wait && len(step) == term.DropStep && s.submissions.Wait(s.leadership.context) != nil {
			return // the next leader cleans up
		}
	}
}

// tombstoneOf returns the ID of the record that keeps a recorded session from resuming. It sorts
// after the session's own, so a new leader removes it last.
func tombstoneOf(id fsm.Session) fsm.Session {
	id.Number |= 1 << 63
	return id
}

// forcedEnd returns the commands that end a resumable session without its client. The first keeps it
// from resuming (rule 27). ClientGone does that, but deletes all exclusive queues in one entry, so
// many queues are deleted one by one behind a tombstone.
func forcedEnd(machine *fsm.Machine, id fsm.Session, holder string) []fsm.Command {
	gone, deletions := fsm.ClientGone{Session: id}, machine.ExclusiveDeletions(id)
	if len(deletions) <= term.DropStep || machine.FeatureLevel() < fsm.LevelTombstones {
		return []fsm.Command{gone}
	}
	tombstone := fsm.OpenSession{Session: tombstoneOf(id), Holder: holder}
	return slices.Concat([]fsm.Command{tombstone}, deletions, []fsm.Command{gone, fsm.ClientGone{Session: tombstone.Session}})
}

func submissionsOf(commands []fsm.Command) []proposer.Submission {
	all := make([]proposer.Submission, len(commands))
	for i, c := range commands {
		all[i] = proposer.NewSubmission(c, nil)
	}
	return all
}
