package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"syscall"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/logstore"
	"github.com/warrenmq/warren/cluster/snapshotstore"
)

// restoreResult is the outcome of restoreNewest. Raft's own restore is not used, because it fails
// when no snapshot is readable and falls back to an older snapshot without checking that the log
// continues from there.
type restoreResult struct {
	index      uint64   // last index of the restored snapshot; 0 if none was restored
	term       uint64   // term of the restored snapshot's last entry
	newest     uint64   // last index of the newest snapshot, even if it is unreadable
	unreadable []string // IDs of the unreadable snapshots
	cause      error    // why a snapshot was unreadable; nil if none was
	lost       error    // what the state machine could not restore from the snapshot

	configuration raft.Configuration // of the restored snapshot
}

// missingEntriesError reports that the log lacks entries which this node had acknowledged.
type missingEntriesError struct{ what string }

func (e *missingEntriesError) Error() string { return e.what }

// isLogCorruption reports whether err means that the log is corrupt or has lost entries.
func isLogCorruption(err error) bool {
	var corruption *logstore.DamageError
	var missing *missingEntriesError
	return errors.As(err, &corruption) || errors.As(err, &missing)
}

// isSnapshotCorruption reports whether a restore failed because of the snapshot's own content.
func (s *Stores) isSnapshotCorruption(err error) bool {
	var corruption *snapshotstore.ErrDamaged
	return errors.As(err, &corruption) || errors.Is(err, fs.ErrNotExist) ||
		errors.Is(err, syscall.EIO) || s.opt.Unreadable == nil || s.opt.Unreadable(err)
}

// restoreNewest restores the newest readable snapshot into the state machine. Unreadable snapshots
// stay in place until the log has been checked against them.
func (s *Stores) restoreNewest() (found restoreResult, err error) {
	list, broken, err := s.Snapshots.Look()
	if err != nil {
		return found, fmt.Errorf("list the snapshots: %w", err)
	}
	for _, b := range broken {
		found.unreadable = append(found.unreadable, b.ID)
		found.newest = max(found.newest, snapshotstore.IndexOf(b.ID))
		found.cause = fmt.Errorf("read the meta file of snapshot %s: %w", b.ID, b.Err)
		s.opt.Logger.Error("snapshot is unreadable", "error", found.cause)
	}
	failed := false
	for _, meta := range list {
		found.newest = max(found.newest, meta.Index)
		if found.index > 0 {
			continue
		}
		err := s.restoreOne(meta)
		lost := s.opt.Incomplete()
		if err == nil && (lost == nil || s.checkRecoverable(lost) == nil) {
			found.index, found.term, found.lost = meta.Index, meta.Term, lost
			found.configuration = meta.Configuration
			continue
		}
		if err != nil && !s.isSnapshotCorruption(err) {
			return found, fmt.Errorf("restore snapshot %s: %w", meta.ID, err)
		}
		if err == nil {
			err = lost
		}
		err = fmt.Errorf("restore snapshot %s: %w", meta.ID, err)
		s.opt.Logger.Error("snapshot is unreadable", "error", err)
		failed = true
		found.unreadable = append(found.unreadable, meta.ID)
		if found.cause == nil {
			found.cause = err
		}
	}
	if s.opt.Reset != nil && failed && found.index == 0 {
		return found, s.opt.Reset()
	}
	return found, nil
}

func (s *Stores) restoreOne(meta *raft.SnapshotMeta) error {
	_, r, err := s.Snapshots.Open(meta.ID)
	if err != nil {
		return err
	}
	return errors.Join(s.opt.Restore(r, meta.Index), r.Close())
}

// checkLog returns an error if there is a gap between the restored snapshot and the log, or if both
// end before the newest snapshot.
//
// It empties a log that ends before the restored snapshot, because Raft would append after a gap
// (rule 17). It also empties a log that conflicts with the snapshot's last entry, which happens
// after a crash between an install and the leader's next append.
func (r *restoreResult) checkLog(log raft.LogStore) error {
	first, err := log.FirstIndex()
	if err != nil {
		return err
	}
	last, err := log.LastIndex()
	if err != nil {
		return err
	}
	if first > r.index+1 {
		return &missingEntriesError{fmt.Sprintf(
			"the log begins at index %d, but the newest readable snapshot ends at index %d",
			first, r.index)}
	}
	discard := last > 0 && r.index > last
	if first > 0 && first <= r.index && r.index <= last {
		var end raft.Log
		err := log.GetLog(r.index, &end)
		if err != nil && !errors.Is(err, raft.ErrLogNotFound) { // a bolt log can have gaps
			return err
		}
		discard = err == nil && end.Term != r.term
	}
	end := max(last, r.index)
	if discard {
		end = r.index
	}
	if end < r.newest {
		return &missingEntriesError{fmt.Sprintf(
			"the newest snapshot ended at index %d, but the readable data ends at index %d",
			r.newest, end)}
	}
	if !discard {
		return nil
	}
	if s, ok := log.(*logstore.Store); ok {
		return s.Reset(r.index + 1)
	}
	return log.DeleteRange(first, last)
}

// setAsideSnapshots renames the unreadable snapshots so that they are no longer listed. If losing
// them requires a quarantine, the caller has already persisted it.
func (s *Stores) setAsideSnapshots(found restoreResult) error {
	for _, id := range found.unreadable {
		to, err := s.Snapshots.SetAside(id)
		if err != nil {
			return err
		}
		s.opt.Logger.Error("moved a corrupt snapshot aside",
			"snapshot", id, "moved_to", to, "restored_index", found.index)
	}
	// Raft assumes that the state machine holds the newest snapshot and does not restore it again.
	newest, err := s.NewestSnapshot()
	if err == nil && newest != found.index {
		err = fmt.Errorf("the newest snapshot ends at index %d, but the restored one at %d; restart the node",
			newest, found.index)
	}
	return err
}
