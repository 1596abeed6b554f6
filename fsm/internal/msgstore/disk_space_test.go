package msgstore

import (
	"bytes"
	"errors"
	"syscall"
	"testing"

	"github.com/warrenmq/warren/fsm/store/vfs"
)

// fill appends 16 messages of 200 KiB to a queue and, if the backlog has files, writes them with a
// snapshot.
func (b *backlog) fill(t *testing.T, mem *vfs.Mem) *Queue {
	t.Helper()
	m := new(Queue)
	b.queues[1] = m
	for i := range 16 {
		m.Append(&Content{Body: bytes.Repeat([]byte{byte(i)}, 200<<10)}, 0)
	}
	if b.files != nil {
		b.snap(t, mem)
	}
	return m
}

func (b *backlog) snap(t *testing.T, mem *vfs.Mem) {
	t.Helper()
	if err := b.snapshot().Persist(newTestSink(t, mem, "/snapshots")); err != nil {
		t.Fatal(err)
	}
}

// bytes returns the total size of the message files.
func (b *backlog) bytes(t *testing.T, mem *vfs.Mem) (sum int64) {
	t.Helper()
	dir := b.files.dir.Name() + "/01"
	names, err := mem.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		info, err := mem.Stat(dir + "/" + name)
		if err != nil {
			t.Fatal(err)
		}
		sum += info.Size()
	}
	return sum
}

// Repeated failed snapshots must not use up more and more of a full disk.
func TestFailedSnapshotFreesItsSpace(t *testing.T) {
	mem := vfs.NewMem()
	faulty := vfs.Faulty(mem)
	b := newBacklog(t, Options{Files: faulty, Dir: "/messages", Space: func() (int64, bool) { return 0, false }})
	m := b.fill(t, mem)
	before, again := b.bytes(t, mem), int64(0)
	for range 24 {
		m.Append(&Content{Body: make([]byte, 200<<10)}, 0)
	}
	for range 2 { // the first attempt appends to the open file, the second only creates files
		faulty.Add(vfs.Rule{Op: vfs.OpWrite, Nth: 14, Count: -1, Short: 100 << 10, Err: syscall.ENOSPC})
		if err := b.snapshot().Persist(newTestSink(t, mem, "/snapshots")); !errors.Is(err, syscall.ENOSPC) {
			t.Fatalf("a snapshot on a full disk: %v", err)
		}
		faulty.Clear()
		now := b.bytes(t, mem)
		if now > before+minRollBytes {
			t.Errorf("the files grew from %d to %d bytes after a failed snapshot", before, now)
		}
		if again > 0 && now != again {
			t.Errorf("the files went from %d to %d bytes after a second failed snapshot", again, now)
		}
		again = now
	}
	b.snap(t, mem)
	want := newBacklog(t, Options{})
	other := want.fill(t, nil)
	for range 24 {
		other.Append(&Content{Body: make([]byte, 200<<10)}, 0)
	}
	if err := b.equal(want); err != nil {
		t.Error(err)
	}
}

// Compaction runs only as far as disk space allows and includes small files when space is low.
// Running out of space during compaction must not fail the snapshot.
func TestCompactionRespectsDiskSpace(t *testing.T) {
	mem := vfs.NewMem()
	faulty := vfs.Faulty(mem)
	space, short := int64(1)<<40, false
	b := newBacklog(t, Options{Files: faulty, Dir: "/messages", Space: func() (int64, bool) { return space, short }})
	m := b.fill(t, mem)
	full := b.bytes(t, mem)
	for s := uint64(1); s <= 14; s++ {
		m.Remove(s)
	}
	expect := func(what string, compacted bool) {
		t.Helper()
		m.Append(&Content{Hash: 1}, 0) // make the queue differ from the last snapshot
		b.snap(t, mem)
		if now := b.bytes(t, mem); now < full/2 != compacted {
			t.Errorf("%s: the files went from %d to %d bytes", what, full, now)
		}
	}
	expect("small file with plenty of space", false)
	short, space = true, 100<<10
	expect("too little space for two messages", false)
	space = 10 << 20
	faulty.Add(vfs.Rule{Op: vfs.OpWrite, Path: "*-00000003.messages", Count: -1, Err: syscall.ENOSPC})
	expect("less space than reported", false)
	faulty.Clear()
	expect("enough space", true)
	if m.count != 2+4 {
		t.Fatalf("got %d messages, want 6", m.count)
	}
	if _, err := b.contents(); err != nil {
		t.Error(err)
	}
}

// An idle queue that was not worth compacting is reconsidered when disk space runs low.
func TestIdleQueueIsCompactedWhenSpaceIsLow(t *testing.T) {
	mem := vfs.NewMem()
	short := false
	b := newBacklog(t, Options{Files: mem, Dir: "/messages", Space: func() (int64, bool) { return 1 << 40, short }})
	m := b.fill(t, mem)
	full := b.bytes(t, mem)
	m.RemoveRuns([]Run{{1, 14}})
	b.snap(t, mem)
	short = true
	b.snap(t, mem)
	if now := b.bytes(t, mem); now > full/2 {
		t.Errorf("the files went from %d to %d bytes for 2 of 16 messages, want less than half", full, now)
	}
}

// On a nearly full disk, a queue starts new files at a smaller size, so that compaction has space
// and more files can be deleted without compaction.
func TestFilesBecomeSmallerOnAFullDisk(t *testing.T) {
	for space, want := range map[int64]int64{0: minRollBytes, 64 << 20: 8 << 20, 1 << 40: rollBytes} {
		b := newBacklog(t, Options{Files: vfs.NewMem(), Dir: "/messages", Space: func() (int64, bool) { return space, false }})
		if got := b.files.rollSize(); got != want {
			t.Errorf("with %d bytes of space, roll size = %d, want %d", space, got, want)
		}
	}
}
