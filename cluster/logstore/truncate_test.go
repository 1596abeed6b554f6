package logstore

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

// TestReadersDuringTruncation checks that concurrent readers get either an intact entry or
// ErrLogNotFound while the log is truncated at both ends and segments are rotated and reused.
func TestReadersDuringTruncation(t *testing.T) {
	s := open(t, smallOptions(vfs.NewMem()))
	var top atomic.Uint64
	top.Store(1)
	stop := make(chan struct{})
	var readers sync.WaitGroup
	for n := range 3 {
		readers.Go(func() {
			r := rand.New(rand.NewPCG(uint64(n), 1))
			for {
				select {
				case <-stop:
					return
				default:
				}
				i := 1 + r.Uint64N(top.Load())
				var l raft.Log
				switch err := s.GetLog(i, &l); {
				case errors.Is(err, raft.ErrLogNotFound):
				case err != nil || l.Index != i || len(l.Data) == 0 || l.Data[0] != byte(i) || l.Data[len(l.Data)-1] != byte(i):
					t.Errorf("entry %d: %v, %d bytes of entry %d", i, err, len(l.Data), l.Index)
					return
				}
				s.BytesSince(i)
				s.Complete()
			}
		})
	}
	first, last := uint64(1), uint64(0)
	for round := range 400 {
		store(t, s, entries(last+1, last+5, 300))
		last += 5
		top.Store(last)
		var err error
		switch round % 5 {
		case 1, 3:
			err = s.DeleteRange(last-6, last)
			last -= 7
		case 4:
			err = s.DeleteRange(first, last-4)
			first = last - 3
		}
		must(t, err)
	}
	close(stop)
	readers.Wait()
}

// TestFinishedSegmentsReleaseUnusedSpace checks that a segment keeps no disk space past its last
// entry after a suffix truncation or a rotation.
func TestFinishedSegmentsReleaseUnusedSpace(t *testing.T) {
	dir := t.TempDir()
	s := open(t, Options{Dir: dir, SegmentSize: 1 << 20, MarkDelay: -1})
	store(t, s, entries(1, 10, 1000))
	name := filepath.Join(dir, segmentName(s.segments[0].generation))
	store(t, s, entries(11, 300, 1000))
	must(t, s.DeleteRange(11, 300))
	if n := onDisk(t, name); n > 64<<10 {
		t.Errorf("segment truncated to 10 entries of 1 KB occupies %d bytes, want at most 64 KiB", n)
	}
	left := s.segments[1]
	store(t, s, entries(11, 20, 1000))
	store(t, s, []*raft.Log{entry(21, 1<<20)}) // too large, so it starts a new segment
	if n := onDisk(t, filepath.Join(dir, segmentName(left.generation))); n > 64<<10 {
		t.Errorf("segment rotated early occupies %d bytes, want at most 64 KiB", n)
	}
	s.Close()
	if got := contents(t, open(t, Options{Dir: dir})); got != "1-21" {
		t.Error(got)
	}
}

// TestOversizedSegmentsAreNotKept checks that a segment enlarged by one huge group is removed
// instead of reused, both when it is emptied and when Open finds it among the free files.
func TestOversizedSegmentsAreNotKept(t *testing.T) {
	mem := vfs.NewMem()
	s := open(t, smallOptions(mem))
	store(t, s, entries(1, 1, 20000))
	must(t, s.DeleteRange(1, 1))
	names, _ := mem.ReadDir("log")
	for _, name := range names {
		if info, _ := mem.Stat("log/" + name); info.Size() > 8192 {
			t.Errorf("%s has %d bytes", name, info.Size())
		}
	}
	s.Close()
	const free = "log/free-00000000000000ff"
	f, err := mem.OpenFile(free, os.O_RDWR|os.O_CREATE, 0o600)
	must(t, err)
	f.WriteAt(make([]byte, 20000), 0)
	f.Close()
	open(t, smallOptions(mem))
	if _, err := mem.Stat(free); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("oversized free segment: got %v, want it removed", err)
	}
}

// TestRule17LostSnapshotAfterInstallIsDetected covers Raft emptying the log after installing a
// snapshot. If the snapshot is later lost, Open must detect that, whether or not more entries were
// appended.
func TestRule17LostSnapshotAfterInstallIsDetected(t *testing.T) {
	for _, followed := range []bool{false, true} {
		mem := vfs.NewMem()
		snapshot := uint64(0)
		opt := smallOptions(mem)
		opt.SnapshotIndex = 0
		opt.NewestSnapshot = func() (uint64, error) { return snapshot, nil }
		s := open(t, opt)
		store(t, s, entries(1, 20, 10))
		snapshot = 12 // from the leader; entries 13 to 20 were never committed
		must(t, s.DeleteRange(1, 20))
		if got := s.Complete(); got != 12 {
			t.Errorf("got Complete %d, want the snapshot index 12", got)
		}
		want := "0-0"
		if followed {
			store(t, s, entries(13, 15, 10))
			want = "13-15"
		}
		s.Close()
		opt.SnapshotIndex = 11
		if d := wantCorruption(t, opt); d.Index != 12 {
			t.Errorf("got %v, want entry 12 reported missing", d)
		}
		opt.SnapshotIndex = 12
		if got := contents(t, open(t, opt)); got != want {
			t.Error(got)
		}
	}
}

func TestRule17DeleteAllFailsWithoutSnapshotIndex(t *testing.T) {
	opt := smallOptions(vfs.NewMem())
	opt.NewestSnapshot = func() (uint64, error) { return 0, os.ErrPermission }
	s := open(t, opt)
	store(t, s, entries(1, 3, 10))
	if err := s.DeleteRange(1, 3); !errors.Is(err, os.ErrPermission) {
		t.Error(err)
	}
}

// TestRule17LossOfRemainingEntriesIsDetected corrupts the only entry left after a prefix deletion.
// Open must report corruption and not an empty log, or Raft would append entries that the next Open
// could not find.
func TestRule17LossOfRemainingEntriesIsDetected(t *testing.T) {
	mem := vfs.NewMem()
	s := open(t, smallOptions(mem))
	store(t, s, entries(1, 4, 10))
	last := s.segments[0].end
	store(t, s, entries(5, 5, 10))
	must(t, s.DeleteRange(1, 4))
	overwrite(t, mem, s.segments[0].generation, last, make([]byte, groupHeaderSize))
	mem.Crash(nil)
	if d := wantCorruption(t, smallOptions(mem)); d.Index != 5 {
		t.Errorf("got %v, want entry 5 reported missing", d)
	}
}

// TestAppendsProceedDuringLargeDeletion checks that an append waits for only a few segment removals
// when hundreds are being deleted.
func TestAppendsProceedDuringLargeDeletion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		files := vfs.Hook(vfs.NewMem(), func(op vfs.Op, _ string, size int, call func(int) error) error {
			if op == vfs.OpRemove {
				time.Sleep(10 * time.Millisecond)
			}
			return call(size)
		})
		opt := smallOptions(files)
		opt.SnapshotIndex = 400
		s := open(t, opt)
		defer s.Close()
		for i := uint64(1); i <= 400; i++ {
			store(t, s, entries(i, i, 4000)) // each entry fills a segment
		}
		deleted := make(chan error)
		go func() { deleted <- s.DeleteRange(1, 399) }()
		for i := uint64(401); ; i++ {
			time.Sleep(time.Millisecond)
			began := time.Now()
			store(t, s, entries(i, i, 10))
			if took := time.Since(began); took > 200*time.Millisecond {
				t.Errorf("entry %d took %v", i, took)
			}
			select {
			case err := <-deleted:
				s.Close()
				if got, want := contents(t, open(t, opt)), fmt.Sprint("400-", i); err != nil || got != want {
					t.Errorf("DeleteRange: %v; got log %s, want %s", err, got, want)
				}
				return
			default:
			}
		}
	})
}
