package logstore

import (
	"sync"
	"syscall"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/fsm/store/vfs"
)

// TestAppendWithoutPreallocation checks that appends succeed when the disk is too full to
// preallocate a whole segment.
func TestAppendWithoutPreallocation(t *testing.T) {
	mem := vfs.NewMem()
	s, err := Open(Options{FS: vfs.Faulty(mem, vfs.Rule{Op: vfs.OpAllocate, Count: -1, Err: syscall.ENOSPC}), Dir: "log", SegmentSize: 4 << 10, SnapshotIndex: 150})
	must(t, err)
	const entries = 200
	for i := range uint64(entries) {
		must(t, s.StoreLog(&raft.Log{Index: i + 1, Term: 1, Data: make([]byte, 100)}))
	}
	if err := s.DeleteRange(1, 150); err != nil { // later segments reuse the freed files
		t.Fatal(err)
	}
	must(t, s.StoreLogs([]*raft.Log{{Index: entries + 1, Term: 1, Data: make([]byte, 8000)}}))
	must(t, s.Close())
	again, err := Open(Options{FS: mem, Dir: "log", SegmentSize: 4 << 10, SnapshotIndex: 150})
	must(t, err)
	defer again.Close()
	if last, err := again.LastIndex(); last != entries+1 || err != nil {
		t.Errorf("LastIndex: got %d, %v; want 201", last, err)
	}
}

// TestSmallGroupsUsePrefilledSpace checks that small appends overwrite previously written zeros
// instead of growing the file, so that their fsync has no metadata to write.
func TestSmallGroupsUsePrefilledSpace(t *testing.T) {
	s := open(t, Options{FS: vfs.NewMem(), Dir: "log"})
	store(t, s, entries(1, 1, 100))
	before := size(t, s.segments[0])
	store(t, s, entries(2, 100, 100))
	if after := size(t, s.segments[0]); after != before {
		t.Errorf("the second group grew the file from %d to %d bytes", before, after)
	}
	store(t, s, entries(101, 101, 2*fillAhead))
	if tail := s.segments[0]; size(t, tail) != tail.end {
		t.Errorf("want file size %d after a large group (no zero fill), got %d", tail.end, size(t, tail))
	}
}

// TestFullDiskDuringZeroFillIsIgnored checks that an append succeeds if only the zeros after it do
// not fit on the disk.
func TestFullDiskDuringZeroFillIsIgnored(t *testing.T) {
	// The third write, after the segment header and the entry, is the zero fill.
	full := vfs.Faulty(vfs.NewMem(), vfs.Rule{Op: vfs.OpWrite, Path: "seg-*", Nth: 3, Short: 1000, Err: syscall.ENOSPC})
	s := open(t, Options{FS: full, Dir: "log"})
	store(t, s, entries(1, 1, 100))
	store(t, s, entries(2, 9, 100))
	if got := contents(t, s); got != "1-9" {
		t.Errorf("got log %s, want 1-9", got)
	}
}

// TestLargeEntryIsSyncedInSteps checks that no single fsync covers much data, even for one huge
// entry such as a large transaction.
func TestLargeEntryIsSyncedInSteps(t *testing.T) {
	var mu sync.Mutex // guards the counters, because a background goroutine also writes files
	var unsynced, peak int
	mem := vfs.NewMem()
	opt := Options{Dir: "log", FS: vfs.Hook(mem, func(op vfs.Op, _ string, size int, call func(int) error) error {
		mu.Lock()
		unsynced += size
		if op == vfs.OpSync {
			unsynced = 0
		}
		peak = max(peak, unsynced)
		mu.Unlock()
		return call(size)
	})}
	s := open(t, opt)
	store(t, s, entries(1, 1, 100))
	store(t, s, entries(2, 2, 40<<20))
	mu.Lock()
	if peak > 5<<20 {
		t.Errorf("one fsync covered %d bytes, want at most 5 MiB", peak)
	}
	mu.Unlock()
	mem.Crash(nil)
	if got := contents(t, open(t, opt)); got != "1-2" {
		t.Errorf("got log %s, want 1-2", got)
	}
}

func TestReopenedLogKnowsThatTheDiskIsFull(t *testing.T) {
	mem := vfs.NewMem()
	full := vfs.Faulty(mem, vfs.Rule{Op: vfs.OpAllocate, Count: -1, Err: syscall.ENOSPC})
	for i, files := range []vfs.FS{full, full, mem} {
		s, err := Open(Options{FS: files, Dir: "log"})
		must(t, err)
		if got, want := s.OutOfSpace(), i < 2; got != want {
			t.Errorf("start %d: OutOfSpace is %v, want %v", i, got, want)
		}
		must(t, s.Close())
	}
}
