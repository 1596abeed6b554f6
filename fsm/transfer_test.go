package fsm

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path"
	"syscall"
	"testing"

	"github.com/warrenmq/warren/fsm/internal/base/spool"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

// hookedReader calls a function after its first read.
type hookedReader struct {
	io.Reader
	afterFirstRead func()
}

func (o *hookedReader) Read(b []byte) (int, error) {
	n, err := o.Reader.Read(b[:min(len(b), 64<<10)])
	if o.afterFirstRead != nil {
		o.afterFirstRead()
		o.afterFirstRead = nil
	}
	return n, err
}

// exported fills the machines with 1 MiB of messages and returns an export of the first.
func exported(t *testing.T, machines ...*Machine) *bytes.Buffer {
	t.Helper()
	commands := []Command{PutQueue{Vhost: 1, Name: "q", Durable: true}}
	for range 16 {
		commands = append(commands, Publish{Vhost: 1, RoutingKey: "q", Properties: []byte{0, 0}, Body: make([]byte, 64<<10)})
	}
	applyTo(t, 1, commands, machines...)
	b := new(bytes.Buffer)
	if _, err := machines[0].Export(b); err != nil {
		t.Fatal(err)
	}
	return b
}

// Replace stops reading a transferred state as soon as a machine without files cannot buffer the
// entries applied during the transfer.
func TestReplaceAbortsWhenOutrun(t *testing.T) {
	m := New(Options{})
	stream := exported(t, m)
	defer m.Keep()()
	err := m.Replace(&hookedReader{stream, func() {
		m.buffer.entries.Add(spool.Entry{Index: 1, Data: make([]byte, maxBufferedBytes)})
		applyTo(t, 2, []Command{PutQueue{Vhost: 1, Name: "r", Durable: true}}, m)
	}})
	if !errors.Is(err, ErrOutrun) {
		t.Errorf("Replace returned %v, want ErrOutrun", err)
	}
	if stream.Len() < 512<<10 {
		t.Errorf("%d bytes left unread, want at least 512 KiB", stream.Len())
	}
}

// Replace writes nothing if the state would not fit on the disk.
func TestReplaceChecksDiskSpaceFirst(t *testing.T) {
	files := vfs.Faulty(vfs.NewMem())
	free := uint64(1 << 20) // enough for the bodies, but not for the record headers
	m := New(Options{Files: files, Dir: "/data/messages", Free: func() (uint64, error) { return free, nil }})
	defer m.Close()
	stream := exported(t, m).Bytes()
	files.Add(vfs.Rule{Op: vfs.OpWrite, Count: -1, Err: errors.New("unexpected write")})
	if err := m.Replace(bytes.NewReader(stream)); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("Replace with too little space returned %v, want ENOSPC", err)
	}
	files.Clear()
	free = 2 << 20
	if err := m.Replace(bytes.NewReader(stream)); err != nil {
		t.Errorf("Replace with enough space: %v", err)
	}
}

// A state transfer finishes however much log is applied meanwhile, with bounded memory.
func TestReplaceCatchesUpFromDisk(t *testing.T) {
	logBytes := maxBufferedBytes + 16<<20
	if testing.Short() {
		logBytes = 3 * replayFlushBytes
	}
	dir := t.TempDir()
	m := New(Options{Files: vfs.OS{}, Dir: dir})
	defer m.Close()
	stream := exported(t, m)
	release := m.Keep()
	index, body := uint64(1), make([]byte, 1<<20)
	err := m.Replace(&hookedReader{stream, func() {
		for range logBytes / len(body) {
			index++
			body[0]++
			applyTo(t, index, []Command{Publish{Vhost: 1, RoutingKey: "q", Properties: []byte{0, 0}, Body: body}}, m)
		}
	}})
	must(t, err)
	release()
	if at, _ := m.Hash(); at != index || m.Totals().Messages != 16+index-1 {
		t.Errorf("got %d messages at index %d, want %d at %d", m.Totals().Messages, at, 16+index-1, index)
	}
	if used := stateOf(m).memory.Contents; used > 2*replayFlushBytes {
		t.Errorf("the replayed messages use %d bytes of memory", used)
	}
	if _, err := os.Stat(path.Join(dir, spoolDir)); err == nil {
		t.Error("the buffered entries remain on disk")
	}
	var again bytes.Buffer
	if _, err := m.Export(&again); err != nil {
		t.Fatal(err)
	}
	if err := New(Options{}).Replace(&again); err != nil { // verifies every record and the hash
		t.Errorf("the repaired state is not intact: %v", err)
	}
}

// Entries that arrive while the buffered ones are replayed are not lost.
func TestReplaceWhileEntriesKeepArriving(t *testing.T) {
	m, straight := New(Options{Files: vfs.NewMem(), Dir: "/messages"}), New(Options{})
	defer m.Close()
	stream := exported(t, m, straight)
	defer m.Keep()()
	index := uint64(1)
	publish := func(size int) {
		index++
		applyTo(t, index, []Command{Publish{Vhost: 1, RoutingKey: "q", Properties: []byte{0, 0},
			Body: make([]byte, size)}}, m, straight)
	}
	for range 2 * spoolMemoryBytes >> 20 {
		publish(1 << 20)
	}
	done := make(chan error, 1)
	go func() { done <- m.Replace(stream) }()
	for len(done) == 0 && index < 100_000 {
		publish(10)
	}
	if err := errors.Join(<-done, sameMachines(straight, m)); err != nil {
		t.Error(err)
	}
}
