package msgstore

import (
	"fmt"
	"io"
)

// FileSink is implemented by a snapshot sink that can include files by reference instead of copying
// them. The snapshot's stream consists of the written bytes and the referenced ranges, in call
// order.
type FileSink interface {
	// Refer appends the ascending byte ranges [from, to) of an fsynced file to the stream. The sink
	// creates its own hard link, so the data outlives path. The file's base name is unique and the
	// ranges never change. A snapshot may refer to a file several times.
	Refer(path string, ranges [][2]int64) error
}

// FileSource is implemented by the reader of a snapshot that includes files by reference.
type FileSource interface {
	// Referred returns the path of the referenced file with the given base name. ok is false if the
	// snapshot has no such file.
	Referred(name string) (path string, ok bool)
}

// Snapshot is a point-in-time capture of all queues, ready to be written to disk or to another
// node. It holds only references, and is written without the lock that guards the queues.
type Snapshot struct {
	// State returns the caller's encoded state in pieces, which the manifest stores as opaque bytes.
	State func() [][]byte
	// Views holds all queues in ascending order of number.
	Views []QueueView
	// Files holds the message files of the queues. It is nil if messages are kept only in memory.
	Files *Files
	// KeepContents lets contents near the head of a queue stay in memory after they are written.
	KeepContents bool
	// ShareFiles lets small queues share message files, which older releases cannot restore.
	ShareFiles bool
	// ShareBodies makes Persist and PlanBackup copy a body once for all its queues.
	ShareBodies bool
	// WithQueues takes exclusive access to the queues once, and calls f in order with the current
	// messages of each numbers[i]. It must skip the queues that no longer exist.
	WithQueues func(numbers []uint64, f func(i int, q *Queue))
	// Memory returns the bytes that all message contents use in memory, and the limit on them. If
	// it is nil, Persist neither evicts the contents written by earlier snapshots nor moves the
	// index to disk.
	Memory func() (used, budget uint64)
	// Urgent reports whether Persist must not pause; see vfs.Pace. If it is nil, Persist never does.
	Urgent func() bool
}

// Persist writes the snapshot. For a FileSink it first writes unwritten messages to their message
// files, then writes the manifest and references to those files. For any other writer it is
// equivalent to Stream.
func (s *Snapshot) Persist(w io.Writer) error {
	sink, ok := w.(FileSink)
	if !ok || s.Files == nil {
		return s.Stream(w)
	}
	s.joinTrash()
	updates := &queueUpdates{withQueues: s.WithQueues}
	needed := s.Files.needsSnapshot.Swap(false) // corruption that is found from now on needs another one
	manifest, err := s.Files.write(s, updates)
	if err != nil {
		s.Files.needsSnapshot.CompareAndSwap(false, needed)
		return fmt.Errorf("write message files: %w", err)
	}
	if s.Memory != nil {
		s.releaseMemory(updates)
		s.Files.pager.pageOut(s.Views, updates.now)
	}
	manifest.MoreState = s.State()
	if err := manifest.Write(w); err != nil {
		return fmt.Errorf("write snapshot manifest: %w", err)
	}
	return s.Files.refer(sink, manifest)
}
