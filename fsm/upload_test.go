package fsm

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/warrenmq/warren/cluster/snapshotstore"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

// allocatedBy returns the bytes that the process allocates while f runs.
func allocatedBy(f func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}

// A snapshot copies neither a large message nor an upload, and the message then leaves memory.
func TestSnapshotDoesNotCopyLargeBodies(t *testing.T) {
	const size = 8 << 20
	body, session, dir := make([]byte, size), Session{Term: 1, Number: 1}, t.TempDir()
	_, _ = rand.NewChaCha8([32]byte{}).Read(body)
	w := newHarness(t)
	w.options.Files, w.options.Dir = vfs.OS{}, filepath.Join(dir, "messages")
	w.reload()
	defer w.Close()
	q := w.queue("q")
	send := func(upload uint64, from, to int) {
		for at := from; at < to; at += MaxInlineBody {
			w.one(&BodyPart{Session: session, Upload: upload, Offset: uint64(at), Total: size, Bytes: body[at : at+MaxInlineBody]})
		}
		if to == size {
			w.is("publish", w.one(&Publish{Vhost: 1, RoutingKey: "q", Session: session, Upload: upload}).Code, OK)
		}
	}
	send(1, 0, size)
	send(2, 0, size-MaxInlineBody)
	if _, large := w.LargeUnwritten(); large < size {
		t.Errorf("%d bytes of large bodies are unwritten", large)
	}
	snapshots, err := snapshotstore.New(vfs.OS{}, filepath.Join(dir, "snapshots"), 1, nil)
	w.is("open", err, nil)
	sink, err := snapshots.Create(1, 1, 1, raft.Configuration{}, 1, nil)
	w.is("create", err, nil)
	if allocated := allocatedBy(func() {
		_, err := w.Export(io.Discard)
		w.is("export", err, nil)
		taken, err := w.FSM().Snapshot()
		w.is("snapshot", err, nil)
		defer taken.Release()
		w.is("persist", errors.Join(taken.Persist(sink), sink.Close()), nil)
	}); allocated > size/2 {
		t.Errorf("an export and a snapshot allocated %d bytes", allocated)
	}
	if memory, _ := w.Bodies(); memory != 0 {
		t.Errorf("%d bytes of bodies are still in memory", memory)
	}
	_, stored, err := snapshots.Open(sink.ID())
	w.is("reopen", err, nil)
	w.is("restore", w.FSM().Restore(stored), nil)
	send(2, size-MaxInlineBody, size)
	w.options = Options{}
	w.reload() // one message comes from a file, and one from memory
	for sequence := uint64(1); sequence <= 2; sequence++ {
		if m, _, err := w.Get(q, sequence); err != nil || !bytes.Equal(m.Body, body) {
			t.Errorf("message %d differs; error %v", sequence, err)
		}
	}
}
