package storage

import (
	"errors"
	"fmt"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/logstore"
	"github.com/warrenmq/warren/cluster/snapshotstore"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

// emptyLog returns an empty log with a snapshot store, both on an in-memory disk.
func emptyLog(t *testing.T) *retainedLog {
	files := vfs.NewMem()
	if err := errors.Join(files.MkdirAll("/data", 0o750), files.SyncDir("/")); err != nil {
		t.Fatal(err)
	}
	snapshots, err := snapshotstore.New(files, "/data/snapshots", RetainedSnapshots, nil)
	if err != nil {
		t.Fatal(err)
	}
	log, err := logstore.Open(logstore.Options{FS: files, Dir: "/data/log"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = log.Close() })
	return &retainedLog{LogStore: log, snapshots: snapshots, segments: log}
}

// Raft deletes the whole log after an install, but then appends after the last entry it had.
func TestEntriesAfterInstalledSnapshotAreKept(t *testing.T) {
	for _, c := range []struct {
		snapshot uint64 // last index of the snapshot
		want     string
	}{
		{12, "0-0"}, // the usual case: the snapshot is ahead of the log
		{7, "8-10"}, // the snapshot ends inside the log
		{10, "0-0"}, // the snapshot ends at the last entry
		{1, "2-10"}, // the snapshot ends at the first entry
		{0, "0-0"},  // no snapshot
	} {
		t.Run(fmt.Sprint(c.snapshot), func(t *testing.T) {
			retained := emptyLog(t)
			log, snapshots := retained.segments, retained.snapshots
			for i := range uint64(10) {
				if err := log.StoreLog(&raft.Log{Index: i + 1, Term: 1}); err != nil {
					t.Fatal(err)
				}
			}
			if c.snapshot > 0 {
				sink, err := snapshots.Create(1, c.snapshot, 2, raft.Configuration{}, 1, nil)
				if err != nil {
					t.Fatal(err)
				}
				if err := sink.Close(); err != nil {
					t.Fatal(err)
				}
			}
			if err := retained.DeleteRange(1, 10); err != nil {
				t.Fatal(err)
			}
			first, _ := log.FirstIndex()
			last, _ := log.LastIndex()
			if got := fmt.Sprintf("%d-%d", first, last); got != c.want {
				t.Errorf("got log range %s, want %s", got, c.want)
			}
		})
	}
}

// The store has no segments, as with --log-store bolt.
func TestLeaseKeepsTheLogOnlyWhileTheDiskHasSpace(t *testing.T) {
	l := &retainedLog{LogStore: raft.NewInmemStore(), snapshots: emptyLog(t).snapshots, leaseMargin: 10}
	for i, c := range []struct {
		spare int64
		first uint64
	}{{0, 10}, {0, 10}, {0, 10}, {-10, 10}, {-11, 40}, {0, 50}} {
		index := uint64(i+1) * 10
		for n := index - 9; n <= index; n++ {
			if err := l.StoreLog(&raft.Log{Index: n, Term: 1}); err != nil {
				t.Fatal(err)
			}
		}
		sink, err := l.snapshots.Create(1, index, 1, raft.Configuration{}, 1, nil)
		if err != nil {
			t.Fatal(err)
		}
		l.spareSpace = func() int64 { return c.spare }
		first, _ := l.FirstIndex()
		if err := errors.Join(sink.Close(), l.DeleteRange(first, index-1)); err != nil {
			t.Fatal(err)
		}
		if i == 0 {
			t.Cleanup(l.snapshots.Lease(sink.ID()))
		}
		if first, _ = l.FirstIndex(); first != c.first {
			t.Errorf("snapshot %d with %d spare bytes: the log begins at %d, want %d", index, c.spare, first, c.first)
		}
	}
}

// After an install, Raft counts entries that are not stored, and may take a snapshot before the
// next append.
func TestCompactingEmptyLogTerminates(t *testing.T) {
	retained := emptyLog(t)
	retained.trailing = 1
	if err := retained.DeleteRange(0, 10); err != nil {
		t.Error(err)
	}
}

// An entry that Raft counts but that is not stored reads as a placeholder, only until the leader's
// entry arrives.
func TestMissingTailReadsAsPlaceholder(t *testing.T) {
	files := vfs.NewMem()
	if err := errors.Join(files.MkdirAll("/log", 0o750), files.SyncDir("/")); err != nil {
		t.Fatal(err)
	}
	log, err := logstore.Open(logstore.Options{FS: files, Dir: "/log"})
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	retained := &retainedLog{LogStore: log, segments: log}
	var entry raft.Log
	if err := retained.GetLog(5, &entry); !errors.Is(err, raft.ErrLogNotFound) {
		t.Errorf("missing entry: got %v, want ErrLogNotFound", err)
	}
	retained.missingTail.Store(true)
	if err := retained.GetLog(5, &entry); err != nil || entry.Term != 0 {
		t.Errorf("placeholder: got term %d, error %v; want term 0", entry.Term, err)
	}
	if err := retained.StoreLogs([]*raft.Log{{Index: 5, Term: 2}}); err != nil {
		t.Fatal(err)
	}
	if err := retained.GetLog(4, &entry); !errors.Is(err, raft.ErrLogNotFound) {
		t.Errorf("missing entry after an append: got %v, want ErrLogNotFound", err)
	}
}
