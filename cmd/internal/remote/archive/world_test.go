package archive

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/cmd/internal/host/poll"
	"github.com/warrenmq/warren/cmd/internal/remote/objstore"
	"github.com/warrenmq/warren/fsm"
	"github.com/warrenmq/warren/fsm/store/vfs/vfstest"
	"github.com/warrenmq/warren/protocol/backupfile"
	"github.com/warrenmq/warren/protocol/logstream"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantError(t *testing.T, err error, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if err == nil || !strings.Contains(err.Error(), part) {
			t.Fatalf("got %v, want an error with %q", err, part)
		}
	}
}

// fakeCluster serves the log and backups of one state machine.
type fakeCluster struct {
	t *testing.T

	mu        sync.Mutex // guards the fields below
	id        string
	machine   *fsm.Machine
	log       []logstream.Record
	hashes    map[uint64]uint64
	term      uint64
	compacted uint64 // the last index that is no longer served
	down      bool
	streams   int           // that are open; a node allows two
	logError  error         // of every log stream
	hashError uint64        // added to the hash in heartbeats
	skew      time.Duration // of the clock in heartbeats and backups
	baseDelay time.Duration // between a backup's moment and its first byte
}

func newFakeCluster(t *testing.T, id string) *fakeCluster {
	c := &fakeCluster{t: t, id: id, machine: fsm.New(fsm.Options{}), hashes: map[uint64]uint64{}}
	c.elect()
	for level := range fsm.MaxFeatureLevel() {
		c.apply(fsm.RaiseFeatureLevel{Level: level + 1})
	}
	return c
}

func (c *fakeCluster) set(change func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	change()
}

// elect begins a term with one of Raft's entries and a command without a time.
func (c *fakeCluster) elect() {
	c.set(func() {
		c.term++
		c.log = append(c.log, logstream.Record{Kind: 1, Index: uint64(len(c.log)) + 1, Term: c.term})
	})
	c.applyAt(0, fsm.LeaderStarted{Leader: "n1"})
}

func (c *fakeCluster) apply(commands ...fsm.Command) Point {
	return c.applyAt(time.Now().UnixMilli(), commands...)
}

func (c *fakeCluster) applyAt(clock int64, commands ...fsm.Command) Point {
	c.mu.Lock()
	defer c.mu.Unlock()
	var b fsm.Batch
	b.Begin(c.term, 1, clock, 0)
	for _, command := range commands {
		b.Append(command)
	}
	r := logstream.Record{Index: uint64(len(c.log)) + 1, Term: c.term, Data: b.Finish()}
	results, err := c.machine.Apply(r.Index, r.Term, r.Data)
	if err != nil || results[0].Code != fsm.OK {
		c.t.Fatal(err, results)
	}
	c.log = append(c.log, r)
	_, c.hashes[r.Index] = c.machine.Hash()
	return Point{r.Index, time.Now()}
}

func (c *fakeCluster) publish(body string) Point {
	v, _ := c.machine.Vhost("/")
	return c.apply(fsm.PutQueue{Vhost: v.Number, Name: "orders", Durable: true},
		&fsm.Publish{Vhost: v.Number, RoutingKey: "orders", Properties: []byte{0, 0}, Body: []byte(body)})
}

func (c *fakeCluster) compact() { c.set(func() { c.compacted = uint64(len(c.log)) - 1 }) }

var errDown = errors.New("connection refused")

// chunks is a body that calls next whenever it is empty.
type chunks struct {
	bytes.Buffer
	next   func(*bytes.Buffer) error
	closed func()
}

func (c *chunks) Close() error {
	c.closed()
	return nil
}

func (c *chunks) Read(b []byte) (int, error) {
	if c.Len() == 0 {
		if err := c.next(&c.Buffer); err != nil {
			return 0, err
		}
	}
	return c.Buffer.Read(b)
}

func (c *fakeCluster) Backup(ctx context.Context) (io.ReadCloser, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.down {
		return nil, errDown
	}
	end := time.Now().Add(c.baseDelay)
	delay := &chunks{next: func(*bytes.Buffer) error { poll.Sleep(ctx, time.Until(end)); return cmp.Or(ctx.Err(), io.EOF) }}
	body := new(bytes.Buffer)
	var file *backupfile.Writer
	err := c.machine.ExportIntact(func(h fsm.ExportHead) (_ io.Writer, err error) {
		file, err = backupfile.NewWriter(body, backupfile.Header{Created: time.Now().Add(c.skew).Truncate(time.Second),
			Cluster: c.id, Index: h.Index, FeatureLevel: h.FeatureLevel, ExportBytes: h.Bytes})
		return file, err
	})
	if err != nil {
		return nil, err
	}
	return io.NopCloser(io.MultiReader(delay, body)), file.Close()
}

func (c *fakeCluster) Log(ctx context.Context, from uint64) (io.ReadCloser, error) {
	c.set(func() { from = cmp.Or(from, uint64(len(c.log))+1) })
	check := func() error {
		if c.down {
			return errDown
		} else if from <= c.compacted || from > uint64(len(c.log))+1 {
			return ErrLogGone
		}
		return cmp.Or(c.logError, ctx.Err())
	}
	body := &chunks{next: func(w *bytes.Buffer) error {
		poll.Sleep(ctx, 250*time.Millisecond)
		c.mu.Lock()
		defer c.mu.Unlock()
		if err := check(); err != nil {
			return err
		}
		index, hash := c.machine.Hash()
		for ; from <= index; from++ {
			_ = logstream.Write(w, c.log[from-1])
		}
		return logstream.Write(w, logstream.Heartbeat{Index: index, Time: time.Now().Add(c.skew), Hash: hash + c.hashError}.Record())
	}}
	c.mu.Lock()
	defer c.mu.Unlock()
	if err := check(); err != nil {
		return nil, err
	} else if c.streams == 2 {
		return nil, errors.New("too many log streams")
	}
	c.streams++
	body.closed = func() { c.set(func() { c.streams-- }) }
	return body, logstream.WriteHeader(body, logstream.Header{Cluster: c.id})
}

// memoryStore fails the test if an object changes.
type memoryStore struct {
	t       testing.TB
	mu      sync.Mutex
	objects map[string][]byte
	err     error // of every call; Put stores the object nevertheless if lying is set
	lying   bool
	gets    int
	cold    map[string]string // storage classes by name
	// before may refuse a "put", "get" or "delete", or cut a "read" halfway. It runs under the
	// lock.
	before func(verb, name string) error
}

var _ objstore.Store = (*memoryStore)(nil)

func (s *memoryStore) do(f func()) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
	return s.err
}

func (s *memoryStore) fail(err error) { _ = s.do(func() { s.err = err }) }

func (s *memoryStore) intercept(before func(verb, name string) error) {
	_ = s.do(func() { s.before = before })
}

// refuse fails one kind of call for the names with a suffix.
func (s *memoryStore) refuse(verb, suffix string, err error) {
	s.intercept(func(called, name string) error {
		if called == verb && strings.HasSuffix(name, suffix) {
			return err
		}
		return nil
	})
}

func (s *memoryStore) refusal(verb, name string) (err error) {
	_ = s.do(func() {
		if s.before != nil {
			err = s.before(verb, name)
		}
	})
	return err
}

func (s *memoryStore) Put(_ context.Context, name string, content *io.SectionReader) error {
	if err := s.refusal("put", name); err != nil {
		return err
	}
	data, err := io.ReadAll(content)
	return errors.Join(err, s.do(func() {
		if old, ok := s.objects[name]; ok && !bytes.Equal(old, data) {
			s.t.Errorf("%s has changed", name)
		}
		if s.err == nil || s.lying {
			s.objects[name] = data
		}
	}))
}

func (s *memoryStore) Get(_ context.Context, name string) (io.ReadCloser, error) {
	var data []byte
	var found bool
	if err := cmp.Or(s.refusal("get", name), s.do(func() { data, found = s.objects[name]; s.gets++ })); err != nil {
		return nil, err
	} else if !found {
		return nil, fs.ErrNotExist
	}
	if err := s.refusal("read", name); err != nil {
		return io.NopCloser(io.MultiReader(bytes.NewReader(data[:len(data)/2]), iotest.ErrReader(err))), nil
	}
	return io.NopCloser(bytes.NewReader(data)), nil
}

func (s *memoryStore) List(_ context.Context, prefix, after string, visit func(objstore.Entry)) error {
	return s.do(func() {
		for name, data := range s.objects {
			if strings.HasPrefix(name, prefix) && name > after {
				visit(objstore.Entry{Name: name, Size: int64(len(data)), ColdClass: s.cold[name]})
			}
		}
	})
}

func (s *memoryStore) Has(_ context.Context, name string) (found bool, err error) {
	err = s.do(func() { _, found = s.objects[name] })
	return found, err
}

func (s *memoryStore) Delete(_ context.Context, name string) error {
	if err := s.refusal("delete", name); err != nil {
		return err
	}
	return s.do(func() { delete(s.objects, name) })
}

func (s *memoryStore) names() (list []string) {
	_ = s.do(func() { list = slices.Sorted(maps.Keys(s.objects)) })
	return list
}

// world is a cluster with an archiver, in virtual time.
type world struct {
	*fakeCluster
	store    *memoryStore
	config   Config
	reader   Reader
	archiver *Archiver
	stop     func()
	result   error // of the last run
	diskSize int64 // of the state directory; 0 for the real one
}

func newKey(t testing.TB) (Recipients, Identities) {
	file, public, err := NewKey()
	must(t, err)
	to, err := ParseRecipients([]string{public})
	must(t, err)
	keys, err := ParseIdentities(strings.NewReader(file))
	must(t, err)
	return to, keys
}

func inWorld(t *testing.T, test func(*testing.T, *world)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := &world{fakeCluster: newFakeCluster(t, "c1"), store: &memoryStore{t: t, objects: map[string][]byte{}}}
		to, keys := newKey(t)
		w.config = Config{Store: w.store, Location: "memory", StateDir: t.TempDir(), Recipients: to, SpoolBytes: 1 << 30,
			Logger:    slog.New(slog.NewTextHandler(t.Output(), nil)),
			BaseEvery: time.Hour, LogEvery: 5 * time.Second, ChainEvery: time.Minute}
		w.reader = Reader{Store: w.store, Keys: keys, WorkDir: t.TempDir()}
		test(t, w)
	})
}

// start runs an archiver until stop is called or the test ends.
func (w *world) start() {
	w.config.Cluster = w.fakeCluster
	a, err := NewArchiver(w.config)
	must(w.t, err)
	if w.diskSize > 0 {
		a.free = vfstest.NewSmall(w.config.StateDir, w.diskSize).Free
	}
	ctx, cancel := context.WithCancel(w.t.Context())
	result := make(chan error)
	go func() { result <- a.Run(ctx) }()
	w.archiver, w.stop = a, sync.OnceFunc(func() {
		cancel()
		if w.result = <-result; !errors.Is(w.result, ErrIncomplete) {
			must(w.t, w.result)
		}
		must(w.t, a.Close())
	})
	w.t.Cleanup(w.stop)
	w.wait(1100 * time.Millisecond)
}

func (w *world) wait(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// traffic publishes once a second.
func (w *world) traffic(seconds int) (points []Point) {
	for range seconds {
		points = append(points, w.publish("secret order"))
		w.wait(time.Second)
	}
	return points
}

func (w *world) list() Catalog {
	w.t.Helper()
	list, err := List(w.t.Context(), w.store, "")
	must(w.t, err)
	return list
}

// expect checks that a target is restored to the cluster's state at an index.
func (w *world) expect(target Target, index uint64) {
	w.t.Helper()
	s, err := w.reader.Restore(w.t.Context(), target)
	must(w.t, err)
	defer s.Close()
	w.expectState(s, index)
}

func (w *world) expectState(s *State, index uint64) {
	w.t.Helper()
	var backup bytes.Buffer
	must(w.t, s.WriteBackup(&backup, nil))
	file, err := backupfile.NewReader(&backup)
	must(w.t, err)
	got, err := fsm.VerifyExport(file)
	if err != nil || got.Index != index || got.Hash != w.hashes[index] {
		w.t.Fatalf("got index %d with hash %x (%v), want %d with %x", got.Index, got.Hash, err, index, w.hashes[index])
	}
}

// expectNewest waits for the next upload, and checks that the archive has everything.
func (w *world) expectNewest() {
	w.t.Helper()
	w.wait(10 * time.Second)
	w.expect(Target{}, uint64(len(w.log)))
	if age := w.archiver.Age(); age > 6*time.Second {
		w.t.Fatalf("the archive is %v old", age)
	}
}

// refuse checks that a target is refused, and that the points which the refusal offers can be restored.
func (w *world) refuse(target Target, text string) *Refusal {
	w.t.Helper()
	_, err := w.reader.Restore(w.t.Context(), target)
	wantError(w.t, err, text)
	refusal, ok := errors.AsType[*Refusal](err)
	if ok {
		for _, p := range []*Point{refusal.Earlier, refusal.Later} {
			if p != nil {
				w.expect(Target{Index: p.Index}, p.Index)
			}
		}
	}
	return refusal
}

func (w *world) verify() Report {
	w.t.Helper()
	w.reader.AcceptNoLog = w.config.LogEvery == 0
	report, err := w.reader.Verify(w.t.Context(), w.list())
	must(w.t, err)
	return report
}

func (w *world) expectIntact(chains int) {
	w.t.Helper()
	if report, list := w.verify(), w.list(); report.Failure != nil || len(report.Problems) > 0 || len(list) != chains {
		w.t.Fatalf("want %d intact chains, got %s with %+v", chains, list, report)
	}
}
