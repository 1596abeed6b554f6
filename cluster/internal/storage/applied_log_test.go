package storage

import (
	"errors"
	"testing"

	"github.com/hashicorp/raft"
)

// The log has the entries 1 to 10 of term 1, as after a crash between an install and its truncation.
func TestEntriesBelowAForeignSnapshotAreNotRead(t *testing.T) {
	for name, c := range map[string]struct {
		index, term, from uint64
		want              error
	}{
		"own snapshot":       {7, 1, 3, nil},
		"another term":       {7, 2, 3, raft.ErrLogNotFound},
		"beyond the log":     {12, 2, 3, raft.ErrLogNotFound},
		"after the snapshot": {7, 2, 8, nil},
	} {
		log := emptyLog(t)
		s := &Stores{retained: log, segments: log.segments, Snapshots: log.snapshots}
		sink, err := s.Snapshots.Create(1, c.index, c.term, raft.Configuration{}, 1, nil)
		for i := uint64(1); err == nil && i <= 10; i++ {
			err = s.segments.StoreLog(&raft.Log{Index: i, Term: 1})
		}
		if err != nil || sink.Close() != nil {
			t.Fatal(err)
		}
		if err := s.CheckHistory(c.from); !errors.Is(err, c.want) {
			t.Errorf("%s: got %v, want %v", name, err, c.want)
		}
		s.SetMissingTail(true)
		if err := s.ReadApplied(11, new(raft.Log)); !errors.Is(err, raft.ErrLogNotFound) {
			t.Errorf("%s: a missing entry gives %v", name, err)
		}
	}
}
