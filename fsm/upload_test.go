package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"path/filepath"
	"runtime"
	"slices"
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

// assemble adds a body to a new upload in parts.
func assemble(body []byte, total, partBytes int) *upload {
	u := &upload{total: uint64(total)}
	u.digest.Reset()
	for part := range slices.Chunk(body, partBytes) {
		u.add(part)
	}
	return u
}

func TestLargeBodyIsAssembledInPlace(t *testing.T) {
	body := make([]byte, 8<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(body)
	for _, partBytes := range []int{1000, 100_000, 1 << 20} {
		u := assemble(body[:len(body)/2], len(body), partBytes)
		captured := slices.Clone(u.parts) // as a snapshot does
		u.add(body[len(body)/2:])
		if !bytes.Equal(u.body(), body) || !bytes.Equal(slices.Concat(captured...), body[:len(body)/2]) {
			t.Errorf("parts of %d bytes: the body or its captured half differs", partBytes)
		}
		if &u.body()[0] != &captured[0][0] {
			t.Errorf("parts of %d bytes: the body was copied", partBytes)
		}
	}
}

func TestDeclaredSizeAllocatesNothing(t *testing.T) {
	if allocated := allocatedBy(func() { assemble(make([]byte, 1<<20), MaxBody, 256<<10) }); allocated > MaxBody/8 {
		t.Errorf("%d bytes were allocated for the first MiB of a body", allocated)
	}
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

func BenchmarkUpload(b *testing.B) {
	for _, size := range []int{8 << 20, 80 << 20} {
		b.Run(fmt.Sprint(size>>20, "MiB"), func(b *testing.B) {
			body := make([]byte, size)
			b.SetBytes(int64(size))
			b.ReportAllocs()
			for b.Loop() {
				assemble(body, size, 256<<10).body()
			}
		})
	}
}
