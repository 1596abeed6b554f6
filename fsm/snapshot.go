package fsm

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

// snapshot is the state at one index, on its way to disk or to another node. It holds references only.
type snapshot struct {
	index     uint64
	term      uint64
	state     func() []byte // everything but messages
	views     []QueueView   // ascending by number
	files     *Files        // nil: memory only
	keep      bool          // contents stay in memory once written
	withQueue func(queue uint64, f func(*Queue))
	damaged   func(*store.Damage)
	written   func() // called when all messages are in files; may be nil
	release   func() // lets go of the files; called once, when the snapshot is no longer needed
}

// Persist writes the snapshot. For a FileSink it first writes unwritten messages to their message
// files, then writes the manifest and references to those files. For any other writer it is
// equivalent to Stream.
func (s *snapshot) persist(w io.Writer) error {
	sink, ok := w.(FileSink)
	if !ok || s.files == nil {
		return s.stream(w)
	}
	queues, err := s.files.write(s.views, s.keep, s.withQueue, s.damaged)
	if err != nil {
		return fmt.Errorf("write message files: %w", err)
	}
	s.files.needsSnapshot.Store(false)
	if s.written != nil {
		s.written()
	}
	manifest := store.Manifest{State: s.state(), Queues: queues}
	if err := manifest.Write(w); err != nil {
		return fmt.Errorf("write snapshot manifest: %w", err)
	}
	for i := range queues {
		for _, f := range queues[i].Files {
			ranges := make([][2]int64, len(f.Live))
			for i, e := range f.Live {
				ranges[i] = [2]int64{e.From, e.To}
			}
			if err := sink.Refer(s.files.dir.Path(queues[i].Number, f.Number), ranges); err != nil {
				return fmt.Errorf("refer to message file: %w", err)
			}
		}
	}
	return nil
}

// Stream writes the manifest followed by the records of all messages.
func (s *snapshot) stream(w io.Writer) error {
	manifest := store.Manifest{State: s.state(), Queues: make([]store.Queue, len(s.views))}
	for i := range s.views {
		manifest.Queues[i] = streamEntry(&s.views[i])
	}
	if err := manifest.Write(w); err != nil {
		return fmt.Errorf("write snapshot manifest: %w", err)
	}
	var buf []byte
	for i := range s.views {
		number := s.views[i].number
		for _, f := range manifest.Queues[i].Files {
			var damage *store.Damage
			var err error
			if f.Number == 0 {
				buf, err = s.views[i].writeUnwritten(w, buf)
			} else {
				damage, err = s.files.dir.Copy(number, f, func(b []byte) error {
					_, err := w.Write(b)
					return err
				})
			}
			if (damage != nil || errors.As(err, &damage)) && s.damaged != nil {
				s.damaged(damage)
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
