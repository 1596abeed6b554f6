package msgstore

import (
	"bufio"
	"io"
	"sync"

	"github.com/warrenmq/warren/fsm/store"
)

// RestoreOptions configures Restore.
type RestoreOptions struct {
	// Root provides the new directory of message files. If it is nil, messages stay in memory.
	Root *Root
	// Progress receives the progress of the restore. It must not be nil.
	Progress *RestoreProgress
	// CheckState may refuse the snapshot's encoded state before any file is linked or removed. It
	// may be nil.
	CheckState func(state []byte) error
	// ShareFiles reports whether small queues may share message files, given the snapshot's encoded
	// state. It may be nil. See Snapshot.ShareFiles.
	ShareFiles func(state []byte) bool
	// LocalRecord returns an intact copy of a record that is corrupt in the stream, or nil if there
	// is none. It may be nil.
	LocalRecord func(queue uint64, corrupt []byte) []byte
}

// Restored holds the contents of a snapshot that has been read but not yet put into use. The
// caller must call Commit to use it, or Discard.
type Restored struct {
	State         []byte // the caller's encoded state, without the messages
	root          *Root
	Files         *Files // nil if messages are kept only in memory
	linked        bool   // the files were hard-linked from a local snapshot
	stored        bool   // the snapshot is stored on this node's disk
	progress      *RestoreProgress
	localRecord   func(queue uint64, corrupt []byte) []byte // finds an intact local copy of a corrupt record; may be nil
	needsSnapshot bool                                      // the restored files should be included in a snapshot soon
	shareFiles    bool                                      // small queues in the stream are written to shared files
	sharedWriter  *store.Writer                             // the unfinished shared file, or nil
	bodies        bodyReader                                // of the stream

	mu           sync.Mutex // guards the fields below, and Files, while queues are linked
	Queues       map[uint64]*Queue
	Corruptions  []*store.Damage
	corruptFiles map[string]bool // the linked files that Corruptions lists
}

// Restore reads a snapshot. If the snapshot refers to local files, they are hard-linked into a new
// directory and only their indexes are read. Otherwise the records follow in the stream and are
// written to new files, or kept in memory if there is no Root.
//
// A corrupt file or record loses only the messages in it and is listed in Restored.Corruptions. Any
// other corruption is an error, and the new directory is removed.
func Restore(r io.Reader, o RestoreOptions) (_ *Restored, err error) {
	root, source := o.Root, sourceOf(r)
	in := bufio.NewReaderSize(r, 1<<20)
	manifest, err := store.ReadManifest(in)
	if err != nil {
		return nil, err
	}
	if o.CheckState != nil {
		if err := o.CheckState(manifest.State); err != nil {
			return nil, err
		}
	}
	o.Progress.begin(manifest)
	out := &Restored{State: manifest.State, Queues: make(map[uint64]*Queue, len(manifest.Queues)),
		root: root, progress: o.Progress, localRecord: o.LocalRecord, stored: source != nil, corruptFiles: make(map[string]bool)}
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
		if err := out.adoptSegments(source, manifest.Segments); err != nil {
			return nil, err
		}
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
	out.shareFiles = o.ShareFiles != nil && o.ShareFiles(manifest.State)
	if err := out.receiveSegments(in, manifest.Segments); err != nil {
		return nil, err
	}
	if err := out.receiveMessages(in, manifest.Queues); err != nil {
		return nil, err
	}
	return out, nil
}

// Commit prepares the restored files for use: it records the corruption found and cleans up the
// directories of earlier processes. repair is true if the state replaces a faulty one, in which
// case the files need a snapshot soon.
func (r *Restored) Commit(repair bool) error {
	if r.root == nil {
		return nil
	}
	r.Files.reportLost(r.Corruptions)
	r.Files.needsSnapshot.Store(r.needsSnapshot || repair)
	r.Files.compactionPending.Store(len(r.Files.segments.lengths) > 0) // only a snapshot finds sparse ones
	return r.root.CleanUp(r.stored)
}

// Discard removes the restored files.
func (r *Restored) Discard() {
	if r.Files != nil {
		r.Files.Retire()
	}
}

// sourceOf returns the FileSource behind r, looking through the wrappers that Raft puts around a
// snapshot reader. It returns nil if there is none.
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
