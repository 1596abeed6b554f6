package broker

import (
	"context"
	"log/slog"

	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/leader/browse"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/protocol/mqtt/topic"
)

// Trash lists the entries in the trash of all vhosts, newest first. Only administrators see them.
func (i *Inspection) Trash() []fsm.TrashEntry {
	if !i.viewer.Is(auth.Administrator) {
		return nil
	}
	return i.machine.Trash()
}

// TrashEntry looks up an entry as fsm.Machine.TrashEntry does. Only administrators find it.
func (i *Inspection) TrashEntry(v fsm.VhostInfo, id uint64) (e fsm.TrashEntry, found bool) {
	if !i.viewer.Is(auth.Administrator) {
		return e, false
	}
	return i.machine.TrashEntry(v.Number, id)
}

// TrashTime returns for how many ms a vhost's trash keeps an entry. ok is false below fsm.LevelTrash.
func (i *Inspection) TrashTime(v fsm.VhostInfo) (ms uint64, ok bool) {
	return i.machine.TrashTime(v.Number), i.viewer.SeesVhost(v) && i.machine.FeatureLevel() >= fsm.LevelTrash
}

// SetTrashTime sets for how many ms a vhost's trash keeps an entry. 0 turns the trash off.
func (s *Session) SetTrashTime(ctx context.Context, vhost string, ms uint64) (err error) {
	v, found := s.machine.Vhost(vhost)
	if err = s.permit.Require(auth.Administrator); err == nil && found && ms == s.machine.TrashTime(v.Number) {
		return nil
	}
	defer s.permit.Audit("vhost.configure", &err, slog.String("vhost", vhost), slog.Uint64("trash_ms", ms))
	if err != nil {
		return err
	}
	if !found {
		return errorf(fsm.NotFound, "NOT_FOUND - no vhost '%s'", vhost)
	}
	_, err = s.submissions.Call(ctx, fsm.PutTrashTime{Vhost: v.Number, Time: ms})
	return err
}

// DeleteTrash deletes an entry in the trash of the session's vhost for good, and returns the number of
// its messages.
func (s *Session) DeleteTrash(ctx context.Context, id uint64) (messages uint64, err error) {
	var e fsm.TrashEntry
	defer func() {
		s.permit.Audit("trash.delete", &err, slog.String("vhost", s.Vhost.Name), slog.String("name", e.Name),
			slog.Uint64("id", id), slog.Uint64("messages", messages))
	}()
	if e, err = s.trashEntry(ctx, id); err != nil {
		return 0, err
	}
	r, err := s.submissions.Call(ctx, fsm.DeleteTrash{Entries: []uint64{id}})
	if err == nil && r.Routed == 0 {
		err = browse.NoTrashEntry(s.Vhost.Name, id)
	}
	return r.Messages, err
}

// trashEntry returns an entry that the user may read, once the state has everything that was confirmed.
// A queue's name may have a new owner, so the permission on the name does not suffice.
func (s *Session) trashEntry(ctx context.Context, id uint64) (e fsm.TrashEntry, err error) {
	if err := s.permit.Require(auth.Administrator); err != nil {
		return e, err
	}
	if err := s.readBarrier(ctx); err != nil {
		return e, err
	}
	e, found := s.machine.TrashEntry(s.Vhost.Number, id)
	if !found {
		return e, browse.NoTrashEntry(s.Vhost.Name, id)
	}
	switch e.Source {
	case fsm.TrashFromExchange:
		return e, s.permit.Exchange(auth.Read, e.Name)
	case fsm.TrashFromSession:
		return e, s.permit.Queue(auth.Read, topic.SessionQueue(e.Name))
	}
	return e, s.permit.Queue(auth.Read, e.Name)
}

// Discards returns what the whole cluster has discarded, if the user may monitor it.
func (i *Inspection) Discards() []fsm.DiscardCount {
	if !i.viewer.Is(auth.Monitoring) {
		return nil
	}
	return i.machine.Discards()
}

// DiscardsOf returns what a queue has discarded.
func (i *Inspection) DiscardsOf(q *QueueRow) []fsm.DiscardCount {
	return i.machine.DiscardsOf(q.Number)
}

// ScanDiscards calls visit for each queue of a vhost that has discarded messages.
func (i *Inspection) ScanDiscards(v fsm.VhostInfo, visit func(fsm.QueueDiscards)) {
	if i.PermitContents(v.Name) == nil {
		i.machine.ScanDiscards(v.Number, visit)
	}
}
