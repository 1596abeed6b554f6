package fsm

import (
	"bytes"
	"errors"
	"io"
	"syscall"
	"testing"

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

// Replace stops reading a transferred state as soon as the buffer of entries applied during the
// transfer overflows.
func TestReplaceAbortsWhenOutrun(t *testing.T) {
	m := New(Options{})
	stream := exported(t, m)
	defer m.Keep()()
	err := m.Replace(&hookedReader{stream, func() {
		m.buffer.bytes = maxBufferedBytes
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
