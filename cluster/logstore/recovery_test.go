package logstore

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

// open opens a log and fails the test on any error.
func open(t *testing.T, opt Options) *Store {
	t.Helper()
	s, err := Open(opt)
	must(t, err)
	t.Cleanup(func() { s.Close() })
	return s
}

func store(t *testing.T, s *Store, logs []*raft.Log) {
	t.Helper()
	must(t, s.StoreLogs(logs))
}

func wantCorruption(t *testing.T, opt Options) *DamageError {
	t.Helper()
	s, err := Open(opt)
	if err == nil {
		s.Close()
	}
	var d *DamageError
	if !errors.As(err, &d) {
		t.Fatalf("Open: got %v, want a *DamageError", err)
	}
	return d
}

// overwrite writes directly into a segment file, bypassing the store.
func overwrite(t *testing.T, fs vfs.FS, generation uint64, off int64, b []byte) {
	t.Helper()
	f, err := fs.OpenFile("log/"+segmentName(generation), os.O_RDWR, 0)
	if err == nil {
		_, err = f.WriteAt(b, off)
	}
	if err == nil {
		err = f.Sync()
	}
	must(t, err)
	f.Close()
}

// nextGroup returns the bytes that StoreLogs would write for logs.
func nextGroup(s *Store, logs []*raft.Log) []byte {
	s.encode(logs, s.segments[len(s.segments)-1])
	return append([]byte(nil), s.buf...)
}

// TestRule17TornTailIsDiscarded truncates an unsynced last group at every byte. Open must discard
// the group, and appends must continue in its place.
func TestRule17TornTailIsDiscarded(t *testing.T) {
	whole := nextGroup(open(t, smallOptions(vfs.NewMem())), entries(1, 2, 30))
	for cut := 0; cut <= len(whole); cut++ {
		mem := vfs.NewMem()
		s := open(t, smallOptions(mem))
		store(t, s, entries(1, 3, 50))
		generation, end := s.segments[0].generation, s.segments[0].end
		next := nextGroup(s, entries(4, 5, 30))
		s.Close()
		overwrite(t, mem, generation, end, next[:cut])
		s = open(t, smallOptions(mem))
		want := "1-3"
		if len(bytes.Trim(next[cut:], "\x00")) == 0 { // the missing bytes are zeros anyway
			want = "1-5" // the append is complete, so it may be kept although it was never acknowledged
		}
		if got := contents(t, s); got != want {
			t.Fatalf("cut at byte %d of %d: %s, want %s", cut, len(next), got, want)
		}
		last, _ := s.LastIndex()
		store(t, s, entries(last+1, 9, 10))
		s.Close()
		if got := contents(t, open(t, smallOptions(mem))); got != "1-9" {
			t.Fatalf("cut at byte %d: got %s after more appends, want 1-9", cut, got)
		}
	}
}

// TestRule17BadGroupBeforeValidGroupIsCorruption checks that an invalid group is not treated as a
// torn tail when a later group proves that it had been synced.
func TestRule17BadGroupBeforeValidGroupIsCorruption(t *testing.T) {
	mem := vfs.NewMem()
	s := open(t, smallOptions(mem))
	store(t, s, entries(1, 3, 50)) // MarkDelay is negative, so the mark is not updated
	at := s.segments[0].end
	store(t, s, entries(4, 4, 50))
	store(t, s, entries(5, 5, 50))
	overwrite(t, mem, s.segments[0].generation, at+groupHeaderSize+recordHeaderSize, []byte{99})
	mem.Crash(nil)
	if d := wantCorruption(t, smallOptions(mem)); d.Index != 4 || d.Offset != at {
		t.Errorf("want corruption of entry 4 at byte %d, got %v", at, d)
	}
}

func size(t *testing.T, s *segment) int64 {
	t.Helper()
	info, err := s.file.Stat()
	must(t, err)
	return info.Size()
}

// TestRule17RecycledSegmentIgnoresOldEntries checks that stale records in a reused segment file are
// ignored, even when their indexes would continue the log.
func TestRule17RecycledSegmentIgnoresOldEntries(t *testing.T) {
	mem := vfs.NewMem()
	s := open(t, smallOptions(mem))
	for i := uint64(1); i <= 5; i++ {
		store(t, s, entries(i, i, 100))
	}
	old, before := s.segments[0].end, size(t, s.segments[0])
	if err := s.DeleteRange(1, 5); err != nil { // frees the first segment
		t.Fatal(err)
	}
	if err := s.Reset(1); err != nil { // reuses the first segment
		t.Fatal(err)
	}
	store(t, s, entries(1, 1, 100))
	now := s.segments[0]
	if after := size(t, now); after != before || now.end >= old {
		t.Fatalf("the segment was not reused: %d bytes, %d in use", after, now.end)
	}
	mem.Crash(nil)
	if got := contents(t, open(t, smallOptions(mem))); got != "1-1" {
		t.Errorf("got %s after reuse, want 1-1", got)
	}
}

func TestRule17EverySegmentHasItsOwnSeed(t *testing.T) {
	a := segmentHeader{generation: 1, salt: newSalt()}
	b := segmentHeader{generation: 2, salt: a.salt}
	c := segmentHeader{generation: 1, salt: a.salt + 1}
	if a.seed() == b.seed() || a.seed() == c.seed() {
		t.Errorf("got seeds %08x, %08x, %08x; want the first to differ from the others", a.seed(), b.seed(), c.seed())
	}
}

// TestRule17StaleGroupHeadersAreIgnored checks that a group header past the end of the log
// indicates corruption only if it matches the segment's seed and its own offset.
func TestRule17StaleGroupHeadersAreIgnored(t *testing.T) {
	for name, c := range map[string]struct {
		seed, shift int64
		corruption  bool
	}{
		"other segment":           {seed: 1},
		"other offset":            {shift: 8},
		"same segment and offset": {corruption: true},
	} {
		t.Run(name, func(t *testing.T) {
			mem := vfs.NewMem()
			s := open(t, smallOptions(mem))
			store(t, s, entries(1, 3, 50))
			seg := s.segments[0]
			off := seg.end + 64
			header := make([]byte, groupHeaderSize)
			groupHeader{synced: 9, first: 10, length: 40, count: 1}.put(header, off+c.shift, seg.seeded+uint32(c.seed))
			s.Close()
			overwrite(t, mem, seg.generation, off, header)
			if c.corruption {
				wantCorruption(t, smallOptions(mem))
			} else if got := contents(t, open(t, smallOptions(mem))); got != "1-3" {
				t.Error(got)
			}
		})
	}
}

// A process can end before the mark is synced. Corruption of its last write is no torn tail.
func TestCorruptLastWriteOfAKilledProcessIsReported(t *testing.T) {
	for last := uint64(2); last <= 4; last++ {
		synctest.Test(t, func(t *testing.T) {
			opt := smallOptions(vfs.NewMem())
			opt.MarkDelay, opt.SnapshotIndex = time.Second, 0
			s := open(t, opt)
			for index := range last {
				store(t, s, entries(index+1, index+1, 50))
				<-time.After(time.Millisecond)
			}
			<-time.After(10 * time.Millisecond)
			overwrite(t, opt.FS, 1, s.segments[0].end-10, []byte("junk"))
			if d := wantCorruption(t, opt); d.Index != last {
				t.Errorf("want corruption of entry %d, got %v", last, d)
			}
		})
	}
}

// TestRule17IdleMarker checks that the mark file covers all entries once MarkDelay has passed, so
// that corruption of the last append is detected.
func TestRule17IdleMarker(t *testing.T) {
	for _, idle := range []bool{false, true} {
		t.Run(fmt.Sprint("idle ", idle), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				mem := vfs.NewMem()
				opt := smallOptions(mem)
				opt.MarkDelay, opt.SnapshotIndex = time.Second, 0
				s := open(t, opt)
				store(t, s, entries(1, 2, 50))
				seg := s.segments[0]
				last := int64(seg.entries[1].off)
				if idle {
					<-time.After(opt.MarkDelay)
				} else {
					<-time.After(opt.MarkDelay - 1)
				}
				synctest.Wait()
				overwrite(t, mem, seg.generation, last, make([]byte, recordHeaderSize))
				mem.Crash(nil)
				if idle {
					if d := wantCorruption(t, opt); d.Offset != segmentHeaderSize {
						t.Error(d)
					}
				} else if got := contents(t, open(t, opt)); got != "0-0" {
					t.Error(got) // corruption within MarkDelay of a crash looks like a torn write and is discarded
				}
				s.Close()
			})
		})
	}
}

// TestOpenReadsOneSegmentAtATime checks that Open reads the segment bodies one by one, and recovers
// after a read fails partway.
func TestOpenReadsOneSegmentAtATime(t *testing.T) {
	mem := vfs.NewMem()
	opt := smallOptions(mem)
	opt.SnapshotIndex = 0
	s := open(t, opt)
	for i := uint64(1); i <= 64; i += 4 {
		store(t, s, entries(i, i+3, 900))
	}
	if len(s.segments) < 10 {
		t.Fatalf("only %d segments", len(s.segments))
	}
	s.Close()
	fault := vfs.Faulty(mem)
	opt.FS = fault
	// Open reads all headers first, so this rule fails the read of the third segment's body.
	fault.Add(vfs.Rule{Op: vfs.OpRead, Path: "seg-*", Nth: len(s.segments) + 3})
	if _, err := Open(opt); err == nil {
		t.Error("Open succeeded, want the injected read error")
	}
	fault.Clear()
	if got := contents(t, open(t, opt)); got != "1-64" {
		t.Error(got)
	}
}

// TestCorruptionCoveredBySnapshotIsDropped checks that Open discards a corrupt segment and its
// predecessors if the snapshot covers all of their entries.
func TestCorruptionCoveredBySnapshotIsDropped(t *testing.T) {
	const last, snapshot = 12, 6 // one entry per segment
	flip := func(fs vfs.FS, name string) error { return vfs.FlipBit(fs, name, 8*2000) }
	for what, corrupt := range map[string]func(vfs.FS, string) error{
		"a flipped bit": flip,
		"a bad header":  func(fs vfs.FS, name string) error { return vfs.FlipBit(fs, name, 8*20) },
		"a lost file":   vfs.FS.Remove,
	} {
		for victim := uint64(1); victim <= last; victim++ {
			mem := vfs.NewMem()
			opt := smallOptions(mem)
			opt.SnapshotIndex = snapshot
			s := open(t, opt)
			for i := uint64(1); i <= last; i++ {
				store(t, s, entries(i, i, 3000))
			}
			name := s.segments[victim-1].file.Name()
			s.Close()
			must(t, corrupt(mem, name))
			if victim > snapshot {
				wantCorruption(t, opt)
				continue
			}
			s = open(t, opt)
			want := fmt.Sprint(victim+1, "-", last)
			if got := contents(t, s); got != want || s.Dropped() == nil {
				t.Errorf("%s at entry %d: got log %s, want %s; dropped: %v", what, victim, got, want, s.Dropped())
			}
			store(t, s, entries(last+1, last+1, 3000))
			s.Close()
			mem.Crash(nil)
			s = open(t, opt)
			if got := contents(t, s); got != fmt.Sprint(victim+1, "-", last+1) || s.Dropped() != nil {
				t.Errorf("%s at entry %d: got log %s after another restart; dropped: %v", what, victim, got, s.Dropped())
			}
		}
	}
}

// TestOneCopyOfTheMarkIsEnough checks that either copy of the mark may be corrupt, even right after
// segments were added or removed.
func TestOneCopyOfTheMarkIsEnough(t *testing.T) {
	for _, copy := range []int64{0, markStride} {
		for what, change := range map[string]func(*Store) error{
			"a new segment":    func(s *Store) error { return s.StoreLogs(entries(3, 3, 3000)) },
			"a deleted prefix": func(s *Store) error { return s.DeleteRange(1, 1) },
		} {
			mem := vfs.NewMem()
			s := open(t, smallOptions(mem))
			store(t, s, entries(1, 1, 3000))
			store(t, s, entries(2, 2, 3000))
			must(t, change(s))
			want := contents(t, s) // the store is not closed, as after a kill
			must(t, vfs.FlipBit(mem, "log/"+markName, 8*(copy+20)))
			if got := contents(t, open(t, smallOptions(mem))); got != want {
				t.Errorf("%s, mark copy at offset %d corrupt: got log %s, want %s", what, copy, got, want)
			}
		}
	}
}

// TestCorruptEntryBeforeTheSnapshotIsDropped flips a bit in the segment in which the snapshot ends.
func TestCorruptEntryBeforeTheSnapshotIsDropped(t *testing.T) {
	const snapshot = 4
	for _, last := range []uint64{6, 60} { // the segment is the last one, or not
		for victim := uint64(1); victim <= 6; victim++ {
			mem := vfs.NewMem()
			opt := smallOptions(mem)
			opt.SnapshotIndex = snapshot
			s := open(t, opt)
			for i := uint64(1); i < last; i += 2 {
				store(t, s, entries(i, i+1, 200))
			}
			name, at := s.segments[0].file.Name(), s.segments[0].entries[victim-1].off
			s.Close()
			must(t, vfs.FlipBit(mem, name, 8*int64(at+100)))
			if victim >= snapshot {
				wantCorruption(t, opt)
				continue
			}
			for end := last; end <= last+1; end++ {
				s = open(t, opt)
				if got, want := contents(t, s), fmt.Sprint(victim+1, "-", end); got != want || s.Dropped() == nil {
					t.Errorf("entry %d: got log %s, want %s; dropped: %v", victim, got, want, s.Dropped())
				}
				store(t, s, entries(end+1, end+1, 200))
				s.Close()
			}
		}
	}
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
