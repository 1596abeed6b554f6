package storage

import (
	"cmp"

	"github.com/hashicorp/raft"
)

// ReadApplied reads an entry that the state machine has passed, whose memory is therefore not reused.
// Unlike Log, it never substitutes a placeholder for a missing or unreadable entry.
func (s *Stores) ReadApplied(index uint64, entry *raft.Log) error {
	if s.segments != nil {
		return s.segments.GetLog(index, entry)
	}
	return cmp.Or(s.retained.LogStore.GetLog(index, entry), s.watchdog.Err())
}

// CheckHistory returns raft.ErrLogNotFound unless the stored entries from an index on belong to the
// history of the newest snapshot. Until an install has emptied the log, they may be another leader's.
func (s *Stores) CheckHistory(from uint64) error {
	list, err := s.Snapshots.List()
	if err != nil || len(list) == 0 || from > list[0].Index {
		return err
	}
	var entry raft.Log
	if err = s.ReadApplied(list[0].Index, &entry); err == nil && entry.Term != list[0].Term {
		return raft.ErrLogNotFound
	}
	return err
}
