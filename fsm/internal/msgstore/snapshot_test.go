package msgstore

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"path"
	"slices"
	"sync"
	"testing"

	"pgregory.net/rapid"

	"github.com/warrenmq/warren/fsm/store"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

// backlog stands in for the state machine in tests: it owns queues and their files.
type backlog struct {
	mu      sync.Mutex
	queues  map[uint64]*Queue
	root    *Root
	files   *Files
	corrupt []*store.Damage
	keep    bool
	share   bool
	numbers [3]uint64
}

func newBacklog(t testing.TB, o Options) *backlog {
	b := &backlog{queues: make(map[uint64]*Queue), root: NewRoot(o), keep: true}
	if b.root != nil {
		files, err := b.root.NewFiles()
		if err != nil {
			t.Fatal(err)
		}
		b.files = files
	}
	return b
}

func (b *backlog) snapshot() *Snapshot {
	b.mu.Lock()
	defer b.mu.Unlock()
	s := &Snapshot{Files: b.files, KeepContents: b.keep, ShareFiles: b.share,
		State: func() [][]byte { return [][]byte{[]byte("sta"), []byte("te")} }, WithQueues: b.withQueues}
	for _, number := range slices.Sorted(maps.Keys(b.queues)) {
		s.Views = append(s.Views, b.queues[number].View(number))
	}
	return s
}

func (b *backlog) withQueues(numbers []uint64, f func(int, *Queue)) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for i, number := range numbers {
		if m := b.queues[number]; m != nil {
			f(i, m)
		}
	}
}

// restored returns the backlog restored from a snapshot.
func (b *backlog) restored(r io.Reader, o Options) (*backlog, error) {
	next := &backlog{root: b.root, keep: b.keep, share: b.share, numbers: b.numbers}
	if next.root == nil {
		next.root = NewRoot(o)
	}
	root := next.root
	if o.Files == nil {
		root = nil
	}
	state, err := Restore(r, RestoreOptions{Root: root, Progress: new(RestoreProgress), ShareFiles: func([]byte) bool { return b.share }})
	if err != nil {
		return nil, err
	}
	if string(state.State) != "state" {
		return nil, fmt.Errorf("state is %q", state.State)
	}
	next.queues, next.files, next.corrupt = state.Queues, state.Files, state.Corruptions
	return next, nil
}

// contents returns all messages of all queues, loading their bodies from files.
func (b *backlog) contents() (map[uint64][]Message, error) {
	all := make(map[uint64][]Message)
	for number, m := range b.queues {
		var out []Message
		for from := uint64(1); ; {
			got, next, loads := m.List(from, 100, 1<<20, nil)
			if len(got) == 0 {
				break
			}
			if len(loads) > 0 {
				if err := load(b.files.dir, number, got, loads); err != nil {
					return nil, err
				}
			}
			out, from = append(out, got...), next
		}
		all[number] = out
	}
	return all, nil
}

// equal returns an error describing the first difference between two backlogs.
func (b *backlog) equal(other *backlog) error {
	ownContents, err := b.contents()
	if err != nil {
		return err
	}
	otherContents, err := other.contents()
	if err != nil {
		return err
	}
	if len(ownContents) != len(otherContents) {
		return fmt.Errorf("queue counts differ: %d and %d", len(ownContents), len(otherContents))
	}
	for number, want := range ownContents {
		got := otherContents[number]
		if len(got) != len(want) {
			return fmt.Errorf("queue %d has %d messages and %d", number, len(want), len(got))
		}
		for i := range want {
			w, g := want[i], got[i]
			if !bytes.Equal(w.Body, g.Body) || !bytes.Equal(w.Properties, g.Properties) || w.ID != g.ID || w.Sequence != g.Sequence ||
				w.Exchange != g.Exchange || w.RoutingKey != g.RoutingKey || w.DeliveryCount != g.DeliveryCount {
				return fmt.Errorf("queue %d: message %d is %v and %v", number, i, want[i], got[i])
			}
		}
		a, o := b.queues[number], other.queues[number]
		if a.sum != o.sum || a.last != o.last || a.bytes != o.bytes || a.count != o.count {
			return fmt.Errorf("queue %d: sums differ", number)
		}
	}
	return nil
}

// testSink buffers a snapshot's stream and hard-links its files into a directory, as the snapshot
// store does.
type testSink struct {
	bytes.Buffer
	fs  vfs.FS
	dir string
}

func (s *testSink) Refer(file string, _ [][2]int64) error {
	if err := s.fs.Link(file, path.Join(s.dir, path.Base(file))); !errors.Is(err, fs.ErrExist) {
		return err
	}
	return nil
}

// testSource reads the snapshot that a testSink received.
type testSource struct {
	io.Reader
	sink *testSink
}

func (s *testSource) Referred(name string) (string, bool) { return path.Join(s.sink.dir, name), true }

var sinks int

func newTestSink(t testing.TB, files vfs.FS, dir string) *testSink {
	sinks++
	s := &testSink{fs: files, dir: path.Join(dir, fmt.Sprint("snapshot-", sinks))}
	if err := files.MkdirAll(s.dir, 0o750); err != nil {
		t.Fatal(err)
	}
	return s
}

func (s *testSink) open() *testSource { return &testSource{bytes.NewReader(s.Bytes()), s} }

// change draws one random change and applies it to both backlogs.
func change(t *rapid.T, serial *uint64, both ...*backlog) {
	at := rapid.IntRange(0, 2).Draw(t, "queue")
	number := both[0].numbers[at]*3 + uint64(at) // queue numbers are never reused
	for _, b := range both {
		if b.queues[number] == nil {
			b.queues[number] = new(Queue)
		}
	}
	m := both[0].queues[number]
	from := rapid.Uint64Range(1, m.last+1).Draw(t, "from")
	run := []Run{{from, from + rapid.Uint64Range(0, 40).Draw(t, "width")}}
	switch rapid.IntRange(0, 9).Draw(t, "what") {
	case 0, 1, 2, 3, 4:
		for range rapid.IntRange(1, 30).Draw(t, "n") {
			*serial++
			c := &Content{Exchange: "orders", RoutingKey: fmt.Sprint("k", *serial), Properties: []byte{0, 0}, Hash: *serial * 0x9e3779b9,
				Body: bytes.Repeat([]byte{byte(*serial)}, int(*serial%700)), ID: [2]uint64{*serial, 1}, Transient: *serial%5 == 0}
			for _, b := range both {
				b.queues[number].Append(c, 0)
			}
		}
	case 5, 6, 7:
		for _, b := range both {
			b.queues[number].RemoveRuns(run)
		}
	case 8:
		for _, b := range both {
			b.queues[number].CountDelivery(from, false)
		}
	case 9:
		if from%4 == 0 {
			for _, b := range both {
				delete(b.queues, number)
				b.numbers[at]++
			}
		}
	}
}

// TestRule16SnapshotEqualsReplay applies random changes to queues and takes snapshots at random
// points, with compaction, eviction and restores from files and streams in between. The queues must
// always equal in-memory queues that received the same changes, and every earlier snapshot must
// stay readable.
func TestRule16SnapshotEqualsReplay(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		const dir = "/data"
		files := vfs.NewMem()
		options := Options{Files: files, Dir: path.Join(dir, "messages"), CompactBytes: 8 << 10,
			CompactRecords: rapid.SampledFrom([]int{20, 100, 400}).Draw(rt, "records")}
		plain, b := newBacklog(t, Options{}), newBacklog(t, options)
		defer func() { b.files.dir.Retire() }()
		var serial uint64
		type kept struct {
			sink *testSink
			want []byte
		}
		var snapshots []kept
		for range rapid.IntRange(1, 12).Draw(rt, "rounds") {
			for range rapid.IntRange(1, 20).Draw(rt, "changes") {
				change(rt, &serial, plain, b)
			}
			b.keep, b.share = rapid.Bool().Draw(rt, "keep"), b.share || rapid.Bool().Draw(rt, "share")
			var want bytes.Buffer
			if err := plain.snapshot().Persist(&want); err != nil {
				rt.Fatal(err)
			}
			s, sink := b.snapshot(), newTestSink(t, files, dir)
			if err := s.Persist(sink); err != nil {
				rt.Fatal(err)
			}
			snapshots = append(snapshots, kept{sink, want.Bytes()})
			if err := plain.equal(b); err != nil {
				rt.Fatalf("after a snapshot: %v", err)
			}
			old := b
			switch rapid.IntRange(0, 3).Draw(rt, "restore") {
			case 0:
				next, err := b.restored(sink.open(), options)
				if err != nil {
					rt.Fatalf("restore from files: %v", err)
				}
				b = next
			case 1:
				var stream bytes.Buffer
				if err := b.snapshot().Persist(&stream); err != nil {
					rt.Fatal(err)
				}
				next, err := b.restored(&stream, options)
				if err != nil {
					rt.Fatalf("restore from a stream: %v", err)
				}
				b = next
			case 2:
				for _, m := range b.queues {
					m.evict(0, len(m.chunks), 1000)
				}
			}
			if old != b {
				old.files.dir.Retire()
			}
			if err := plain.equal(b); err != nil {
				rt.Fatalf("after a restore: %v", err)
			}
		}
		for i, k := range snapshots {
			next, err := b.restored(k.sink.open(), options)
			if err != nil {
				rt.Fatalf("snapshot %d is no longer readable: %v", i, err)
			}
			want, err := plain.restored(bytes.NewReader(k.want), Options{})
			if err != nil {
				rt.Fatal(err)
			}
			if err := want.equal(next); err != nil {
				rt.Fatalf("snapshot %d: %v", i, err)
			}
			next.files.dir.Retire()
		}
	})
}

func TestHeadCacheLimitHoldsWithinAChunk(t *testing.T) {
	mem := vfs.NewMem()
	b := newBacklog(t, Options{Files: mem, Dir: "/messages"})
	b.add(1, headCacheBytes>>20+4, 1<<20)
	if err := b.snapshot().Persist(newTestSink(t, mem, "/")); err != nil {
		t.Fatal(err)
	}
	if got := b.queues[1].Census().Cached.Bytes; got != headCacheBytes {
		t.Errorf("%d bytes stay in memory, want %d", got, headCacheBytes)
	}
}
