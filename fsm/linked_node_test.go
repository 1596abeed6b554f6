package fsm

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"path"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/logstore"
	"github.com/warrenmq/warren/cluster/snapshotstore"
	"github.com/warrenmq/warren/fsm/internal/base/table/tabletest"
	"github.com/warrenmq/warren/fsm/store/vfs"
	"github.com/warrenmq/warren/fsm/store/vfs/vfstest"
)

const testSegmentBytes = 32 << 10

// loggedNode drives a machine, a log and snapshots as Raft does on a follower.
type loggedNode struct {
	*Machine
	fs        vfs.FS
	log       *logstore.Store
	snapshots *snapshotstore.Store
	index     uint64 // of the last durable entry
	cache     bool
	space     int64 // for compaction on a nearly full disk; 0 for an empty disk
	retained  bool  // the machine refers to the memory of the last entry
}

// openLogged restores the newest snapshot and replays the log.
func openLogged(fs vfs.FS) (*loggedNode, error) { return openLoggedWith(fs, Options{}) }

// openLoggedWith is openLogged with options for the machine's memory.
func openLoggedWith(fs vfs.FS, o Options) (n *loggedNode, err error) {
	n = &loggedNode{fs: fs}
	o.Files, o.Dir, o.CollectRecords, o.OnFatal = fs, "/messages", 20, func(error) {}
	o.Room = func() (int64, bool) { return cmp.Or(n.space, 1<<40), n.space > 0 }
	n.Machine = New(o)
	if n.snapshots, err = snapshotstore.New(fs, "/snapshots", 2, nil); err != nil {
		return nil, err
	}
	if err := n.restoreNewest(); err != nil {
		return nil, err
	}
	n.log, err = logstore.Open(logstore.Options{FS: fs, Dir: "/log", SegmentSize: testSegmentBytes, SnapshotIndex: n.index, MarkDelay: -1})
	if err != nil {
		return nil, err
	}
	last, err := n.log.LastIndex()
	if last < n.index {
		err = n.log.Reset(n.index + 1)
	}
	for err == nil && n.index < last {
		n.index++
		err = n.applyLast()
	}
	return n, err
}

func mustOpenLogged(t *testing.T, fs vfs.FS) *loggedNode {
	t.Helper()
	n, err := openLogged(fs)
	must(t, err)
	return n
}

// withNewest calls f with the newest snapshot, if there is one.
func (n *loggedNode) withNewest(f func(*raft.SnapshotMeta, io.ReadCloser) error) error {
	list, err := n.snapshots.List()
	if err != nil || len(list) == 0 {
		return err
	}
	meta, r, err := n.snapshots.Open(list[0].ID)
	if err != nil {
		return err
	}
	defer r.Close()
	return f(meta, r)
}

func (n *loggedNode) restoreNewest() error {
	return n.withNewest(func(meta *raft.SnapshotMeta, r io.ReadCloser) error {
		n.index = meta.Index
		return errors.Join(n.FSM().Restore(r), n.Incomplete())
	})
}

// applyLast applies the last entry, and overwrites its memory if the machine allows that.
func (n *loggedNode) applyLast() error {
	var l raft.Log
	if err := n.log.GetLog(n.index, &l); err != nil {
		return err
	}
	l.Data = bytes.Clone(l.Data)
	retained, err := raftFSM{n.Machine}.ApplyAt(&l, n.log.Locate(n.index), n.cache)
	n.retained = retained
	if !retained {
		clear(l.Data)
	}
	return err
}

// follow appends and applies the entries that the node lacks.
func (n *loggedNode) follow(entries [][]byte) error {
	for n.index < uint64(len(entries)) {
		if err := n.log.StoreLog(&raft.Log{Index: n.index + 1, Term: 1, Data: entries[n.index]}); err != nil {
			return err
		}
		n.index++
		if err := n.applyLast(); err != nil {
			return err
		}
	}
	return nil
}

func (n *loggedNode) store(index uint64, write func(raft.SnapshotSink) error) error {
	sink, err := n.snapshots.Create(1, index, 1, raft.Configuration{}, 1, nil)
	if err != nil {
		return err
	}
	if err := write(sink); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	return sink.Close()
}

// snapshot takes a snapshot and truncates the log.
func (n *loggedNode) snapshot() error {
	s, err := n.FSM().Snapshot()
	if err != nil {
		return err
	}
	defer s.Release()
	if err := n.store(n.index, s.Persist); err != nil {
		return err
	}
	return n.log.DeleteRange(0, n.index-1)
}

// receive makes one attempt to store another node's newest snapshot.
func (n *loggedNode) receive(from *loggedNode, space int64) (need int64, err error) {
	const dir = "/snapshots/receiving.tmp"
	defer n.fs.RemoveAll(dir)
	var base io.Reader
	if list, _ := n.snapshots.List(); len(list) > 0 {
		if _, r, err := n.snapshots.Open(list[0].ID); err == nil {
			defer r.Close()
			base = r
		}
	}
	err = from.withNewest(func(meta *raft.SnapshotMeta, r io.ReadCloser) error {
		return n.store(meta.Index, func(sink raft.SnapshotSink) (err error) {
			need, err = raftFSM{n.Machine}.Receive(sink, io.LimitReader(r, meta.Size), base, dir, space)
			return err
		})
	})
	return need, err
}

// install receives and restores another node's newest snapshot. Like Raft, it repeats a failed transfer.
func (n *loggedNode) install(from *loggedNode) error {
	_, err := n.receive(from, 1<<40)
	if err != nil {
		_, err = n.receive(from, 1<<40)
	}
	if err == nil {
		err = n.restoreNewest()
	}
	if err != nil {
		return err
	}
	return n.log.Reset(n.index + 1)
}

// stored returns the paths of the files under dir with a suffix, and their size without hard links.
func (n *loggedNode) stored(dir, suffix string) (names []string, size int64) {
	all, _ := vfstest.Walk(n.fs, dir)
	seen := map[string]bool{}
	for _, name := range all {
		if info, err := n.fs.Stat(name); err == nil && strings.HasSuffix(name, suffix) && !seen[path.Base(name)] {
			names, size, seen[path.Base(name)] = append(names, name), size+info.Size(), true
		}
	}
	return names, size
}

// script builds log entries, and applies them to a machine that keeps everything in memory.
type script struct {
	model   *Machine
	entries [][]byte
	queues  []uint64
	random  *rand.ChaCha8
}

// newScript declares the queues "0", "1" and so on, and binds them to amq.fanout. "2" is a stream.
func newScript(level uint16, queues int) *script {
	s := &script{model: New(Options{}), random: rand.NewChaCha8([32]byte{})}
	commands := raiseTo(level)
	for i := range queues {
		q := PutQueue{Vhost: 1, Name: fmt.Sprint(i), Durable: true}
		if i == 2 {
			q.Arguments = tabletest.Encode("x-queue-type", "stream")
		}
		commands = append(commands, q, PutBinding{Vhost: 1, Source: "amq.fanout", Destination: q.Name})
	}
	s.add(commands...)
	for _, q := range sortedQueues(stateOf(s.model).queues) {
		s.queues = append(s.queues, q.number)
	}
	return s
}

func (s *script) add(commands ...Command) { s.addAt(1000, commands...) }

func (s *script) addAt(clock int64, commands ...Command) {
	var b Batch
	b.Begin(1, 1, clock, 0)
	for _, c := range commands {
		b.Append(c)
	}
	s.entries = append(s.entries, b.Finish())
	results, err := s.model.Apply(uint64(len(s.entries)), 1, s.entries[len(s.entries)-1])
	if err != nil || slices.ContainsFunc(results, func(r Result) bool { return r.Code != OK }) {
		panic(fmt.Sprint(results, err))
	}
}

// publish adds an entry with a message of each size, for one queue or, if key is "", for all.
func (s *script) publish(key string, sizes ...int) {
	var commands []Command
	for i, size := range sizes {
		p := &Publish{Vhost: 1, RoutingKey: key, Properties: []byte{0x10, 0, 2}, Body: make([]byte, size),
			Producer: []byte("producer"), Sequence: uint64(len(s.entries)*10 + i)}
		if key == "" {
			p.Exchange = "amq.fanout"
		}
		_, _ = s.random.Read(p.Body)
		commands = append(commands, p)
	}
	s.add(commands...)
}

// drain acknowledges a queue's messages, except every nth.
func (s *script) drain(queue int, nth uint64) {
	c := &Settle{Queue: s.queues[queue]}
	for from := uint64(1); from <= stateOf(s.model).queues[c.Queue].messages.Last(); from += nth {
		c.Runs = append(c.Runs, Run{From: from, To: from + nth - 2})
	}
	s.add(c)
}

// check returns an error unless m has the model's state and messages.
func (s *script) check(m *Machine) error {
	if got, want := fmt.Sprint(m.Hash()), fmt.Sprint(s.model.Hash()); got != want {
		return fmt.Errorf("index and hash are %s, want %s", got, want)
	}
	for _, q := range s.queues {
		want, _, _ := s.model.Read(q, 1, 1<<20, 1<<30, nil)
		got, _, err := m.Read(q, 1, 1<<20, 1<<30, nil)
		stored, model := &stateOf(m).queues[q].messages, &stateOf(s.model).queues[q].messages
		if err = errors.Join(err, stored.VerifyMemory()); err != nil {
			return err
		}
		if !reflect.DeepEqual(got, want) || stored.StoredBytes() != model.StoredBytes() {
			return fmt.Errorf("the messages of queue %d differ", q)
		}
	}
	return nil
}
