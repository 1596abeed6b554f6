package msgstore

import (
	"bytes"
	"errors"
	"io"
	"maps"
	"path"
	"slices"
	"syscall"
	"testing"

	"github.com/warrenmq/warren/cluster/snapshotstore"
	"github.com/warrenmq/warren/fsm/store"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

// add appends messages with bodies of the given size to a queue, which it creates if necessary.
func (b *backlog) add(number uint64, messages, size int) {
	if b.queues[number] == nil {
		b.queues[number] = new(Queue)
	}
	for m := b.queues[number]; messages > 0; messages-- {
		id := number<<20 + m.last
		m.Append(&Content{RoutingKey: "k", Body: bytes.Repeat([]byte{byte(number + m.last)}, size), Hash: id * 77, ID: [2]uint64{id}}, 0)
	}
}

// sharingNode is a backlog with shared files and a snapshot store, and its model in memory.
type sharingNode struct {
	*testing.T
	*backlog
	model     *backlog
	disk      *vfs.Mem
	faulty    *vfs.Fault
	options   Options
	snapshots *snapshotstore.Store
	index     uint64
	capacity  int64
}

func newSharingNode(t *testing.T) *sharingNode {
	n := &sharingNode{T: t, model: newBacklog(t, Options{}), disk: vfs.NewMem(), capacity: 1 << 40}
	n.faulty = vfs.Faulty(n.disk)
	n.options = Options{Files: n.faulty, Dir: "/data/messages", IndexMemoryMessages: 1 << 20,
		Space: func() (int64, bool) { return n.capacity, false }}
	n.backlog = newBacklog(t, n.options)
	n.share, n.keep = true, false
	var err error
	n.snapshots, err = snapshotstore.New(n.faulty, "/data/snapshots", 2, nil)
	n.must(err)
	return n
}

func (n *sharingNode) must(err error) {
	n.Helper()
	if err != nil {
		n.Fatal(err)
	}
}

// change calls f for the queues from 1 to last, in the backlog and in the model.
func (n *sharingNode) change(last uint64, f func(b *backlog, number uint64)) {
	for number := uint64(1); number <= last; number++ {
		f(n.backlog, number)
		f(n.model, number)
	}
}

func (n *sharingNode) fill(last uint64, messages, size int) {
	n.change(last, func(b *backlog, number uint64) { b.add(number, messages, size) })
}

// persist takes a snapshot and returns the number of file system calls that it made.
func (n *sharingNode) persist() int {
	n.Helper()
	before := n.faulty.Calls()
	n.index++
	n.must(n.store(n.snapshots, n.index))
	return n.faulty.Calls() - before
}

// open returns the newest snapshot.
func (n *sharingNode) open() io.Reader {
	list, err := n.snapshots.List()
	n.must(err)
	_, r, err := n.snapshots.Open(list[0].ID)
	n.must(err)
	n.Cleanup(func() { r.Close() })
	return r
}

// verify compares the backlog with the model as it is, after a restart, and after a transfer of the
// newest snapshot, which it returns.
func (n *sharingNode) verify() (received *backlog) {
	n.Helper()
	n.must(n.model.equal(n.backlog))
	for _, r := range []io.Reader{n.open(), struct{ io.Reader }{n.open()}} {
		var err error
		received, err = n.restored(r, n.options)
		n.must(err)
		n.must(n.model.equal(received))
	}
	return received
}

// expectFiles checks the number of own and shared files in b's directory, and returns their size.
func (n *sharingNode) expectFiles(b *backlog, own, shared int) (size int64) {
	n.Helper()
	var got [2]int
	shards, err := n.disk.ReadDir(b.files.dir.Name())
	n.must(err)
	for _, shard := range shards {
		names, err := n.disk.ReadDir(path.Join(b.files.dir.Name(), shard))
		n.must(err)
		for _, name := range names {
			info, err := n.disk.Stat(path.Join(b.files.dir.Name(), shard, name))
			n.must(err)
			size += info.Size()
			if shard == "shared" {
				got[1]++
			} else {
				got[0]++
			}
		}
	}
	if got != [2]int{own, shared} {
		n.Fatalf("got %d own and %d shared files, want %d and %d", got[0], got[1], own, shared)
	}
	return size
}

func TestFileSystemCallsDoNotGrowWithSmallQueues(t *testing.T) {
	for _, of := range []struct{ messages, size int }{{1, 100}, {10, 100}, {1, 4096}} {
		n := newSharingNode(t)
		n.fill(500, of.messages, of.size)
		if calls := n.persist(); calls > 50 {
			t.Errorf("%v: the first snapshot made %d calls", of, calls)
		}
		data := int64(500 * of.messages * of.size)
		if size := n.expectFiles(n.backlog, 0, 1); size > data+int64(500*(24+90*of.messages)) {
			t.Errorf("%v: %d bytes of bodies take %d bytes", of, data, size)
		}
		if calls := n.persist(); calls > 40 {
			t.Errorf("%v: a snapshot without changes made %d calls", of, calls)
		}
		n.expectFiles(n.verify(), 0, 1)
		for _, q := range n.queues {
			if used := q.MemoryUsage(); used.Contents != 0 {
				t.Fatalf("%v: a queue in a shared file keeps %+v in memory", of, used)
			}
		}
	}
}

func TestSmallQueuesShareLockAcquisitions(t *testing.T) {
	n := newSharingNode(t)
	n.fill(1000, 1, 100)
	n.keep = true
	s, locks := n.snapshot(), 0
	s.Memory = func() (used, budget uint64) { return 2, 1 }
	s.WithQueues = func(numbers []uint64, f func(int, *Queue)) {
		locks++
		n.withQueues(numbers, f)
	}
	n.must(s.Persist(newTestSink(t, n.disk, "/data")))
	if used := n.queues[1000].MemoryUsage().Contents; locks > 40 || used != 0 {
		t.Errorf("took the lock %d times, and left %d bytes of a queue in memory", locks, used)
	}
}

func TestQueueGrowsIntoItsOwnFileAndShrinksOutOfIt(t *testing.T) {
	n := newSharingNode(t)
	for _, step := range []struct {
		add         int
		removeTo    uint64
		own, shared int
	}{
		{add: 15, shared: 1},
		{add: 15, own: 1, shared: 1},
		{removeTo: 16, own: 1}, // small, but not by enough to move
		{add: 1, own: 1, shared: 1},
		{removeTo: 28, shared: 1},
		{removeTo: 31},
	} {
		n.fill(1, step.add, 4096)
		n.change(1, func(b *backlog, q uint64) { b.queues[q].RemoveRuns([]Run{{1, step.removeTo}}) })
		n.persist()
		n.expectFiles(n.backlog, step.own, step.shared)
		n.verify()
	}
}

func TestPropertiesAndRecordCountMakeAQueueLarge(t *testing.T) {
	n := newSharingNode(t)
	n.add(1, defaultCompactRecords/smallQueueDivisor+1, 0)
	n.add(2, 0, 0)
	n.queues[2].Append(&Content{Properties: make([]byte, smallQueueBytes)}, 0)
	n.persist()
	n.expectFiles(n.backlog, 2, 0)
}

func TestExistingSmallFilesAreMergedOnceSharingIsAllowed(t *testing.T) {
	n := newSharingNode(t)
	n.share = false
	n.fill(20, 2, 100)
	n.persist()
	n.expectFiles(n.backlog, 20, 0)
	n.expectFiles(n.verify(), 20, 0)
	n.share = true
	n.persist()
	n.expectFiles(n.backlog, 0, 1)
	n.verify()
}

func TestSectionsAndSharedFilesAreBounded(t *testing.T) {
	n := newSharingNode(t)
	for round := range uint64(3 * maxSmallFiles) {
		n.fill(2, 1, 10)
		n.add(10+round, 1, 1000) // keeps this snapshot's shared file mostly live
		n.model.add(10+round, 1, 1000)
		n.persist()
		if sections, files := len(n.files.queues[1].files), len(n.files.shared); sections > maxSections || files > maxSmallFiles+1 {
			t.Fatalf("snapshot %d: a queue has %d sections, and there are %d shared files", round, sections, files)
		}
	}
	n.verify()
}

func TestMostlyDeadSharedFileIsCompactedWhenThereIsSpace(t *testing.T) {
	n := newSharingNode(t)
	n.fill(100, 1, 1000)
	n.persist()
	full := n.expectFiles(n.backlog, 0, 1)
	n.change(90, func(b *backlog, q uint64) {
		b.queues[q].Remove(1)
		if q%2 == 0 {
			delete(b.queues, q)
		}
	})
	expectPending := func() {
		n.persist()
		if size := n.expectFiles(n.backlog, 0, 1); size != full || !n.files.CompactionPending() {
			t.Fatalf("got %d of %d bytes, and pending is %t", size, full, n.files.CompactionPending())
		}
	}
	n.capacity = 5000
	expectPending()
	n.capacity = 1 << 30
	n.faulty.Add(vfs.Rule{Op: vfs.OpWrite, Path: "shared-*", Err: syscall.ENOSPC})
	expectPending()

	restarted, err := n.restored(n.open(), n.options) // a restart must still know the file's size
	n.must(err)
	n.backlog = restarted
	n.persist()
	if size := n.expectFiles(n.backlog, 0, 1); size > full/9 || n.files.CompactionPending() {
		t.Errorf("got %d of %d bytes, and pending is %t", size, full, n.files.CompactionPending())
	}
	n.verify()
}

// sharedPath returns the path of the backlog's oldest shared file.
func (b *backlog) sharedPath() string {
	return b.files.dir.Path(0, slices.Min(slices.Collect(maps.Keys(b.files.shared))))
}

// TestCorruptionOfASharedFileAffectsOneQueue flips each byte of a shared file in turn. As in a
// queue's own file, a corrupt index is harmless, and a corrupt record is reported when it is read.
func TestCorruptionOfASharedFileAffectsOneQueue(t *testing.T) {
	n := newSharingNode(t)
	n.fill(2, 2, 5)
	n.persist()
	name := n.sharedPath()
	good, reported := readFile(n.disk, name), 0
	for at := range good {
		bad := bytes.Clone(good)
		bad[at] ^= 0x40
		writeFile(n.disk, name, bad)
		next, err := n.restored(n.open(), n.options)
		if err != nil || len(next.corrupt) > 0 {
			t.Fatalf("byte %d: the restore failed: %v", at, err)
		}
		var corrupt []uint64
		for number, q := range next.queues {
			want := &backlog{queues: map[uint64]*Queue{number: n.model.queues[number]}}
			err := want.equal(&backlog{queues: map[uint64]*Queue{number: q}, files: next.files})
			var d *store.Damage
			if errors.As(err, &d) && d.Queue == number && path.Base(d.File) == path.Base(name) && d.Offset <= int64(at) {
				corrupt = append(corrupt, number)
			} else if err != nil {
				t.Fatalf("byte %d: %v", at, err)
			}
		}
		d, err := Check(n.disk, n.open(), func([]byte) error { return nil })
		if err != nil || len(corrupt) > 1 || (d != nil) != (len(corrupt) == 1) || d != nil && d.Queue != corrupt[0] {
			t.Fatalf("byte %d: queues %v are unreadable, and Check returns %v, %v", at, corrupt, d, err)
		}
		reported += len(corrupt)
		next.files.Retire()
	}
	if record := (store.Record{RoutingKey: "k", Body: make([]byte, 5)}); reported != 4*int(record.FrameSize()) {
		t.Errorf("%d corrupt bytes were reported, want those of 4 records", reported)
	}
}

func TestLostSharedFileIsReportedOnce(t *testing.T) {
	for name, lose := range map[string]func(*sharingNode, string) (intact int){
		"missing": func(n *sharingNode, file string) int {
			n.must(n.disk.Remove(file))
			return 0
		},
		"truncated": func(n *sharingNode, file string) int {
			b := readFile(n.disk, file)
			writeFile(n.disk, file, b[:len(b)/2])
			return 5 // the fifth has lost only its index
		},
	} {
		n := newSharingNode(t)
		n.fill(10, 1, 1000)
		n.add(11, 20, 4096)
		n.persist()
		file, _ := n.open().(FileSource).Referred(path.Base(n.sharedPath()))
		intact := lose(n, file) + 1
		next, err := n.restored(n.open(), n.options)
		n.must(err)
		for _, q := range next.queues {
			intact -= min(int(q.Len()), 1)
		}
		if len(next.corrupt) != 1 || path.Base(next.corrupt[0].File) != path.Base(file) || intact != 0 {
			t.Errorf("%s: corruptions are %v, and %d more queues should be intact", name, next.corrupt, intact)
		}
		if _, err := Check(n.disk, n.open(), func([]byte) error { return nil }); !errors.As(err, new(*store.Damage)) {
			t.Errorf("%s: Check returns %v", name, err)
		}
	}
}

func TestCompactionKeepsAndReportsACorruptSection(t *testing.T) {
	n := newSharingNode(t)
	n.fill(10, 2, 1000)
	n.persist()
	name := n.sharedPath()
	good := readFile(n.disk, name)
	bad := bytes.Clone(good)
	bad[len(bad)-500] ^= 1 // the second message of queue 10
	writeFile(n.disk, name, bad)
	n.change(8, func(b *backlog, q uint64) { delete(b.queues, q) })
	n.persist()
	n.persist()
	n.expectFiles(n.backlog, 0, 2)
	if all, missing := n.files.Corruptions(); len(all) != 1 || all[0].Queue != 10 || missing {
		t.Errorf("corruptions are %v, and missing is %t", all, missing)
	}
	writeFile(n.disk, name, good)
	n.verify()
}
