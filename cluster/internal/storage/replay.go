package storage

import (
	"github.com/hashicorp/raft"
)

// Replay is the part of the log after the snapshot restored at startup. It is applied once a leader
// reports it committed.
type Replay struct {
	From, To uint64 // the replay covers the indexes after From, up to and including To
	// BytesAfter returns the size of the log after an index, or 0 for a bolt log.
	BytesAfter func(after uint64) int64
}

// PendingReplay returns the range of commands in the log that follow the restored snapshot, whose
// last index is restored. ok is false if there are none.
func (s *Stores) PendingReplay(restored uint64) (r Replay, ok bool, err error) {
	last, err := s.Log.LastIndex()
	if err != nil {
		return r, false, err
	}
	for ; last > restored; last-- { // skip trailing entries that the state machine never sees
		var entry raft.Log
		if err := s.Log.GetLog(last, &entry); err != nil {
			return r, false, err
		}
		if entry.Type == raft.LogCommand {
			break
		}
	}
	r = Replay{From: restored, To: last, BytesAfter: func(uint64) int64 { return 0 }}
	if s.segments != nil {
		r.BytesAfter = s.segments.BytesSince
	}
	return r, last > restored, nil
}
