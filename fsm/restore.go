package fsm

import (
	"bufio"
	"fmt"
	"io"
	"sync"

	"github.com/warrenmq/warren/fsm/store"
)

// Restored holds the contents of a snapshot that has been read but not yet put into use.
type restored struct {
	state    []byte
	files    *messageFiles // nil if messages are kept only in memory
	linked   bool          // the files were hard-linked from a local snapshot
	stored   bool          // the snapshot is stored on this node's disk
	progress *progress
	own      func(queue uint64, damaged []byte) []byte // see RestoreOptions.LocalRecord
	mended   bool                                      // see Files.NeedsSnapshot

	mu      sync.Mutex // guards the fields below, and Files, while queues are linked
	queues  map[uint64]*messages
	damaged []*store.Damage
}

// Restore reads a snapshot. If the snapshot refers to local files, they are hard-linked into a new
// directory and only their indexes are read. Otherwise the records follow in the stream and are
// written to new files, or kept in memory if there is no Root.
//
// A corrupt file or record loses only the messages in it and is listed in Restored.Corruptions. Any
// other corruption is an error, and the new directory is removed.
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
		// The messages are about to be copied. Remove the directories of earlier processes first,
		// or each restart would need space for one more copy. Snapshots have their own hard links
		// to the files they need.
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

// sourceOf unwraps Raft's reader wrappers and returns the snapshot store's FileSource, or nil.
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

// refersToFiles reports whether the snapshot's messages are in referenced files rather than in its
// stream.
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
