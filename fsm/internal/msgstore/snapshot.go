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
	// WithQueues takes exclusive access to the queues once, and calls f in order with the current
	// messages of each numbers[i]. It must skip the queues that no longer exist.
	WithQueues func(numbers []uint64, f func(i int, q *Queue))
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
	updates := &queueUpdates{withQueues: s.WithQueues}
	queues, err := s.Files.write(s, updates)
	if err != nil {
		return fmt.Errorf("write message files: %w", err)
	}
	s.Files.needsSnapshot.Store(false)
	if s.Memory != nil {
		s.releaseMemory(updates)
		s.Files.pager.pageOut(s.Views, updates.now)
	}
	manifest := store.Manifest{MoreState: s.State(), Queues: queues}
	if err := manifest.Write(w); err != nil {
		return fmt.Errorf("write snapshot manifest: %w", err)
	}
	return s.Files.refer(sink, queues)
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
	manifest := &store.Manifest{MoreState: s.State(), Queues: make([]store.Queue, len(s.Views))}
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
			var corruption *store.Damage
			var err error
			if f.Number == 0 {
				buf, err = s.Views[i].writeUnwritten(w, buf)
			} else {
				corruption, err = s.Files.dir.Copy(number, f, func(b []byte) error {
					_, err := w.Write(b)
					return err
				})
			}
			if corruption != nil || errors.As(err, &corruption) {
				s.Files.ReportCorruption(corruption)
				if intact {
					err = corruption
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
	for _, c := range v.chunks {
		for i := range c.unwrittenPositions {
			r := c.record(i)
			length := r.FrameSize()
			locations = append(locations, location{sequence: r.Sequence, offset: at, length: uint32(length)})
			at += length
		}
	}
	entry, files, _ := manifestEntry(v, locations, nil)
	entry.Files = files
	return entry
}

// streamBufferBytes is the size up to which records are batched into one write.
const streamBufferBytes = 256 << 10

// writeUnwritten writes the records of the messages that are not in a file yet.
func (v *QueueView) writeUnwritten(w io.Writer, buf []byte) ([]byte, error) {
	buf = buf[:0]
	for _, c := range v.chunks {
		for i := range c.unwrittenPositions {
			r := c.record(i)
			var body []byte // a large body is not copied
			if len(r.Body) > streamBufferBytes {
				buf, body = r.AppendHead(buf), r.Body
			} else if buf = r.AppendFrame(buf); len(buf) < streamBufferBytes {
				continue
			}
			_, err := w.Write(buf)
			if err == nil && body != nil {
				_, err = w.Write(body)
			}
			if err != nil {
				return buf, err
			}
			buf = buf[:0]
		}
	}
	if len(buf) == 0 {
		return buf, nil
	}
	_, err := w.Write(buf)
	return buf, err
}
