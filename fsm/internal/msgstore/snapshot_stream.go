package msgstore

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/warrenmq/warren/fsm/store"
)

// streamBufferBytes is the size up to which records are batched into one write.
const streamBufferBytes = 256 << 10

// StreamPlan describes a snapshot's stream before it is written.
type StreamPlan struct {
	store.Manifest
	// Intact makes the first corrupt file fail the stream. Otherwise corrupt records are reported
	// and written as such, since the receiver may have a good copy.
	Intact bool
	// GroupBytes is the size of the groups that follow the records.
	GroupBytes int64
	grouped    []int // the positions of their queues
}

// Stream writes the manifest followed by the records of all messages, each with its body.
func (s *Snapshot) Stream(w io.Writer) error { return s.WriteStream(w, s.PlanStream(false)) }

// PlanStream plans the snapshot's stream. With segments, the stream includes the linked segments,
// so that a body in many queues is sent once. Without, each record includes its body. File 0 of a
// queue stands for the records that are encoded for the stream: those of its unwritten messages, or
// all of them.
func (s *Snapshot) PlanStream(segments bool) *StreamPlan {
	s.joinTrash()
	p := &StreamPlan{Manifest: store.Manifest{MoreState: s.State(), Queues: make([]store.Queue, len(s.Views))}}
	used := make(map[uint32]bool)
	for i := range s.Views {
		v := &s.Views[i]
		d := manifestEntry(v, v.streamLocations(), nil)
		if len(d.segments) > 0 && !segments {
			size := int64(v.stored)
			d.files, d.segments = fileList{{Length: size, Records: v.count, Valid: v.count, Live: []store.Extent{{To: size}}}}, nil
		}
		for _, u := range d.segments {
			used[u.number] = true
		}
		p.Queues[i] = d.entry
		p.Queues[i].Files = d.files
	}
	for _, number := range slices.Sorted(maps.Keys(used)) {
		length, _ := s.Files.dir.Size(store.Segments, number) // the receiver finds any missing bodies
		p.Segments = append(p.Segments, store.Segment{Number: number, Length: length})
	}
	return p
}

// streamLocations places the unwritten messages in file 0.
func (v *QueueView) streamLocations() (locations []location) {
	var at int64
	for _, c := range v.chunks {
		for i := range c.unwrittenPositions {
			locations = append(locations, location{sequence: c.first() + uint64(i), offset: at, length: c.slots[i].length})
			at += int64(c.slots[i].length)
		}
	}
	return locations
}

// WriteStream writes the stream that p describes.
func (s *Snapshot) WriteStream(w io.Writer, p *StreamPlan) error {
	if err := p.Write(w); err != nil {
		return fmt.Errorf("write snapshot manifest: %w", err)
	}
	out := streamWriter{Writer: bufio.NewWriterSize(w, streamBufferBytes), files: s.Files, intact: p.Intact}
	for _, seg := range p.Segments {
		if err := out.outcome(s.Files.dir.CopySegment(seg, out.write)); err != nil {
			return fmt.Errorf("write linked segment %d: %w", seg.Number, err)
		}
	}
	for i := range s.Views {
		v := &s.Views[i]
		if isGrouped(p.Queues[i]) {
			continue
		}
		for _, f := range p.Queues[i].Files {
			var err error
			if f.Number == 0 {
				err = out.encode(v, f.Valid == v.count)
			} else {
				err = out.outcome(s.Files.dir.Copy(v.number, f, out.write))
			}
			if err != nil {
				return fmt.Errorf("write messages of queue %d: %w", v.number, err)
			}
		}
	}
	if err := s.writeGroups(&out, p); err != nil {
		return fmt.Errorf("write shared messages: %w", err)
	}
	return out.Flush()
}

type streamWriter struct {
	*bufio.Writer
	files  *Files // may be nil
	intact bool
}

func (w *streamWriter) write(b []byte) error {
	_, err := w.Write(b)
	return err
}

// outcome reports the corruption that a copy has found, and returns the error that ends the stream.
func (w *streamWriter) outcome(corruption *store.Damage, err error) error {
	if corruption != nil || errors.As(err, &corruption) {
		w.files.ReportCorruption(corruption)
		if w.intact {
			return corruption
		}
	}
	return err
}

// encode writes the whole records of a queue's unwritten messages, or of all its messages.
func (w *streamWriter) encode(v *QueueView, all bool) error {
	for _, c := range v.chunks {
		var which slotSet
		for i := range c.unwrittenPositions {
			which.add(i)
		}
		if all {
			which = c.occupied()
		} else if c.unwritten == 0 {
			continue
		}
		if err := w.files.wholeRecords(v.number, c, c.allSlots(), which, w.writeRecord); err != nil {
			return err
		}
	}
	return nil
}

// writeRecord writes a record, or one of the same size that fails its checksum if it is corrupt.
func (w *streamWriter) writeRecord(s *slot, r *store.Record, err error) error {
	if err == nil {
		_, _ = w.Write(r.AppendHead(w.AvailableBuffer())) // the next write returns any error
		return w.write(r.Body)
	}
	if _, corrupt := errors.AsType[*store.Damage](err); !corrupt || w.intact {
		return err
	}
	r = &store.Record{Sequence: r.Sequence, Hash: r.Hash}
	r.Body = make([]byte, int64(s.length)-r.FrameSize())
	frame := r.AppendFrame(nil)
	frame[len(frame)-1]++
	return w.write(frame)
}
