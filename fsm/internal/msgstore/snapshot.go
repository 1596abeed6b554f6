package msgstore

import (
	"errors"
	"fmt"
	"io"

	"github.com/warrenmq/warren/fsm/store"
)

// FileSink is implemented by a snapshot sink that can include files by reference instead of copying
// them. The snapshot's stream consists of the written bytes and the referenced ranges, in call
// order.
type FileSink interface {
	// Refer appends the ascending byte ranges [from, to) of an fsynced file to the stream. The sink
	// creates its own hard link, so the data outlives path. The file's base name is unique and the
	// ranges never change.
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
	// State returns the caller's encoded state, which the manifest stores as opaque bytes.
	State func() []byte
	// Views holds all queues in ascending order of number.
	Views []QueueView
	// Files holds the message files of the queues. It is nil if messages are kept only in memory.
	Files *Files
	// KeepContents lets contents near the head of a queue stay in memory after they are written.
	KeepContents bool
	// WithQueue calls f with exclusive access to the current messages of a queue. It must not call
	// f if the queue no longer exists.
	WithQueue func(number uint64, f func(*Queue))
	// Memory returns the bytes that all message contents use in memory, and the limit on them. If
	// it is nil, Persist neither evicts the contents written by earlier snapshots nor moves the
	// index to disk.
	Memory func() (used, budget uint64)
}

// Persist writes the snapshot. For a FileSink it first writes unwritten messages to their message
// files, then writes the manifest and references to those files. For any other writer it is
// equivalent to Stream.
func (s *Snapshot) Persist(w io.Writer) error {
	sink, ok := w.(FileSink)
	if !ok || s.Files == nil {
		return s.Stream(w)
	}
	queues, err := s.Files.write(s.Views, s.KeepContents, s.WithQueue)
	if err != nil {
		return fmt.Errorf("write message files: %w", err)
	}
	s.Files.needsSnapshot.Store(false)
	if s.Memory != nil {
		s.releaseMemory()
		s.Files.pager.pageOut(s.Views, s.WithQueue)
	}
	manifest := store.Manifest{State: s.State(), Queues: queues}
	if err := manifest.Write(w); err != nil {
		return fmt.Errorf("write snapshot manifest: %w", err)
	}
	for i := range queues {
		for _, f := range queues[i].Files {
			ranges := make([][2]int64, len(f.Live))
			for i, e := range f.Live {
				ranges[i] = [2]int64{e.From, e.To}
			}
			if err := sink.Refer(s.Files.dir.Path(queues[i].Number, f.Number), ranges); err != nil {
				return fmt.Errorf("refer to message file: %w", err)
			}
		}
	}
	return nil
}

// Stream writes the manifest followed by the records of all messages. Corrupt records are reported
// and written as they are, since the receiver may have a good copy.
func (s *Snapshot) Stream(w io.Writer) error { return s.stream(w, s.StreamManifest(), false) }

// StreamIntact is like Stream, but fails at the first corrupt file. manifest must come from
// StreamManifest.
func (s *Snapshot) StreamIntact(w io.Writer, manifest *store.Manifest) error {
	return s.stream(w, manifest, true)
}

// StreamManifest returns the manifest with which the snapshot's stream begins.
func (s *Snapshot) StreamManifest() *store.Manifest {
	manifest := &store.Manifest{State: s.State(), Queues: make([]store.Queue, len(s.Views))}
	for i := range s.Views {
		manifest.Queues[i] = streamEntry(&s.Views[i])
	}
	return manifest
}

func (s *Snapshot) stream(w io.Writer, manifest *store.Manifest, intact bool) error {
	if err := manifest.Write(w); err != nil {
		return fmt.Errorf("write snapshot manifest: %w", err)
	}
	var buf []byte
	for i := range s.Views {
		number := s.Views[i].number
		for _, f := range manifest.Queues[i].Files {
			var damage *store.Damage
			var err error
			if f.Number == 0 {
				buf, err = s.Views[i].writeUnwritten(w, buf)
			} else {
				damage, err = s.Files.dir.Copy(number, f, func(b []byte) error {
					_, err := w.Write(b)
					return err
				})
			}
			if damage != nil || errors.As(err, &damage) {
				s.Files.ReportCorruption(damage)
				if intact {
					err = damage
				}
			}
			if err != nil {
				return fmt.Errorf("write messages of queue %d: %w", number, err)
			}
		}
	}
	return nil
}

// streamEntry returns a queue's manifest entry for a stream. Unwritten messages are listed under
// file 0.
func streamEntry(v *QueueView) store.Queue {
	var locations []location
	var at int64
	v.all(func(c *chunk, i int, s *slot) bool {
		if s.file == 0 {
			r := c.record(i)
			length := r.FrameSize()
			locations = append(locations, location{sequence: c.first() + uint64(i), offset: at, length: uint32(length)})
			at += length
		}
		return true
	})
	entry, files, _ := manifestEntry(v, locations, nil)
	for _, f := range files {
		entry.Files = append(entry.Files, f)
	}
	sortFiles(entry.Files)
	return entry
}

// streamBufferBytes is the size up to which records are batched into one write.
const streamBufferBytes = 256 << 10

// writeUnwritten writes the records of the messages that are not in a file yet.
func (v *QueueView) writeUnwritten(w io.Writer, buf []byte) ([]byte, error) {
	var err error
	buf = buf[:0]
	v.all(func(c *chunk, i int, s *slot) bool {
		if s.file == 0 {
			r := c.record(i)
			buf = r.AppendFrame(buf)
		}
		if len(buf) >= streamBufferBytes {
			_, err = w.Write(buf)
			buf = buf[:0]
		}
		return err == nil
	})
	if err == nil && len(buf) > 0 {
		_, err = w.Write(buf)
	}
	return buf, err
}
