package fsm

import (
	"bufio"
	"fmt"
	"io"
	"sync"

	"github.com/warrenmq/warren/fsm/store"
)

// restored is a state read from a snapshot, built aside.
type restored struct {
	state    []byte
	files    *messageFiles // nil: memory only
	linked   bool          // the files are those of a snapshot of this node's own
	stored   bool          // the snapshot is on this node's disk
	progress *progress
	own      func(queue uint64, damaged []byte) []byte // see Machine.ownRecord; may be nil
	mended   bool                                      // the next snapshot will be better: see Machine.Mended

	mu      sync.Mutex // guards what follows, and files, while queues are linked
	queues  map[uint64]*messages
	damaged []*store.Damage
}

// readSnapshot reads a snapshot. When it refers to files of this node they are linked into a new directory of the
// root's, and only their indexes are read; otherwise the records follow in the stream and go into new files there.
// Without a root everything goes into memory. A file or a record that is damaged costs its queue the
// messages in it and nobody else anything: it is named in damaged. Any other damage is an error, and what was made is
// removed.
func readSnapshot(r io.Reader, root *messageRoot, p *progress, own func(uint64, []byte) []byte) (_ *restored, err error) {
	source := sourceOf(r)
	in := bufio.NewReaderSize(r, 1<<20)
	manifest, err := store.ReadManifest(in)
	if err != nil {
		return nil, err
	}
	if err := refuseNewerImage(manifest.State); err != nil { // before any file is linked or removed
		return nil, err
	}
	p.begin(manifest)
	out := &restored{state: manifest.State, queues: make(map[uint64]*messages, len(manifest.Queues)), progress: p, own: own, stored: source != nil}
	if root != nil {
		if out.files, err = root.make(); err != nil {
			return nil, err
		}
		defer func() {
			if err != nil {
				out.files.dir.Retire()
			}
		}()
	}
	if out.linked = out.files != nil && refers(source, manifest); out.linked {
		return out, out.linkAll(source, manifest.Queues)
	}
	switch {
	case root == nil:
	case !out.stored:
		if err := root.roomFor(manifest); err != nil {
			return nil, err
		}
	default:
		// The messages are about to be copied. What earlier processes left may be as large and goes first, or each start would need
		// room for one more copy: every snapshot has names of its own for what it needs.
		if err := root.settle(true); err != nil {
			return nil, err
		}
	}
	for i := range manifest.Queues {
		q := &manifest.Queues[i]
		out.mended = out.mended || out.stored && len(q.Files) > 0
		if err := out.receive(in, q); err != nil {
			return nil, fmt.Errorf("restore queue %d: %w", q.Number, err)
		}
	}
	return out, nil
}

// sourceOf finds the snapshot store's own reader behind what raft wraps around it.
func sourceOf(r io.Reader) FileSource {
	for {
		if s, ok := r.(FileSource); ok {
			return s
		}
		w, ok := r.(interface{ WrappedReadCloser() io.ReadCloser })
		if !ok {
			return nil
		}
		r = w.WrappedReadCloser()
	}
}

// refers reports whether the snapshot's messages are in files beside it.
func refers(source FileSource, m *store.Manifest) bool {
	if source == nil {
		return false
	}
	for _, q := range m.Queues {
		for _, f := range q.Files {
			_, ok := source.Referred(store.FileName(q.Number, f.Number))
			return ok
		}
	}
	return false
}
