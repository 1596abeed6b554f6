package fsm

import (
	"errors"
	"io/fs"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/fsm/store/vfs"
)

// vanishingFS makes the next OpenFile call beforeOpen, if set, and report that the file is gone.
type vanishingFS struct {
	vfs.FS
	beforeOpen func()
}

func (v *vanishingFS) OpenFile(name string, flag int, mode fs.FileMode) (vfs.File, error) {
	if call := v.beforeOpen; call != nil {
		v.beforeOpen = nil
		call()
		return nil, fs.ErrNotExist
	}
	return v.FS.OpenFile(name, flag, mode)
}

// If a queue and its files are deleted after its messages were listed but before their bodies were
// loaded, a read must not return the messages without bodies.
func TestReadOfConcurrentlyDeletedQueueReturnsNothing(t *testing.T) {
	reads := map[string]func(m *Machine, queue uint64) (added int, err error){
		"Read": func(m *Machine, queue uint64) (int, error) {
			out, _, err := m.Read(queue, 1, 10, 1<<20, make([]Message, 1))
			return len(out) - 1, err
		},
		"ReadKept": func(m *Machine, queue uint64) (int, error) {
			out, _, err := m.ReadKept(queue, 1, 10, 10, 1<<20)
			return len(out), err
		},
	}
	for name, read := range reads {
		t.Run(name, func(t *testing.T) {
			files := &vanishingFS{FS: vfs.NewMem()}
			w := newHarness(t)
			w.Machine = New(Options{Files: files, Dir: "/data/messages", BodyMemory: 1})
			defer w.Close()
			queue := w.queue("q")
			w.publish("q", "first", "second")

			snapshots := openSnapshots(t, files, "/data/snapshots", 2)
			sink, _ := snapshots.Create(1, w.index, 1, raft.Configuration{}, 1, nil)
			taken, err := w.takeSnapshot()
			must(t, err)
			must(t, errors.Join(taken.Persist(sink), sink.Close()))
			taken.release()

			files.beforeOpen = func() { w.one(DeleteQueue{Vhost: 1, Name: "q"}) }
			added, err := read(w.Machine, queue)
			if files.beforeOpen != nil {
				t.Fatal("the read did not open a message file")
			}
			if added != 0 || err != nil {
				t.Errorf("got %d messages and error %v, want none", added, err)
			}
		})
	}
}
