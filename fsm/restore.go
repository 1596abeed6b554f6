package fsm

import (
	"bufio"
	"fmt"
	"io"
	"sync"

	"github.com/warrenmq/warren/fsm/store"
)

// Restored holds the contents of a snapshot that has been read but not yet put into use.
type Restored struct {
	State         []byte
	Files         *Files // nil if messages are kept only in memory
	linked        bool   // the files were hard-linked from a local snapshot
	stored        bool   // the snapshot is stored on this node's disk
	progress      *RestoreProgress
	localRecord   func(queue uint64, damaged []byte) []byte // see RestoreOptions.LocalRecord
	needsSnapshot bool                                      // see Files.NeedsSnapshot

	mu          sync.Mutex // guards the fields below, and Files, while queues are linked
	Queues      map[uint64]*Queue
	Corruptions []*store.Damage
}

// Restore reads a snapshot. If the snapshot refers to local files, they are hard-linked into a new
// directory and only their indexes are read. Otherwise the records follow in the stream and are
// written to new files, or kept in memory if there is no Root.
//
// A corrupt file or record loses only the messages in it and is listed in Restored.Corruptions. Any
// other corruption is an error, and the new directory is removed.
func readSnapshot(r io.Reader, root *Root, p *RestoreProgress, own func(uint64, []byte) []byte) (_ *Restored, err error) {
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
	out := &Restored{State: manifest.State, Queues: make(map[uint64]*Queue, len(manifest.Queues)), progress: p, localRecord: own, stored: source != nil}
	if root != nil {
		if out.Files, err = root.NewFiles(); err != nil {
			return nil, err
		}
		defer func() {
			if err != nil {
				out.Files.dir.Retire()
			}
		}()
	}
	if out.linked = out.Files != nil && refersToFiles(source, manifest); out.linked {
		return out, out.linkAll(source, manifest.Queues)
	}
	switch {
	case root == nil:
	case !out.stored:
		if err := root.checkSpace(manifest); err != nil {
			return nil, err
		}
	default:
		// The messages are about to be copied. Remove the directories of earlier processes first,
		// or each restart would need space for one more copy. Snapshots have their own hard links
		// to the files they need.
		if err := root.CleanUp(true); err != nil {
			return nil, err
		}
	}
	for i := range manifest.Queues {
		q := &manifest.Queues[i]
		out.needsSnapshot = out.needsSnapshot || out.stored && len(q.Files) > 0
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
func refersToFiles(source FileSource, m *store.Manifest) bool {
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
