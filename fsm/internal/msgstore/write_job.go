package msgstore

import (
	"errors"

	"github.com/warrenmq/warren/fsm/store"
)

// writeJob is the work of writing one queue during a snapshot.
type writeJob struct {
	view      *QueueView
	queue     *queueFiles
	vacates   bool          // the queue has bodies in a segment that is being vacated, or records to rewrite
	rewrite   SequenceSet   // messages that are corrupt in their file, but intact in memory
	writer    *store.Writer // the unfinished file, or nil
	created   []uint32      // numbers of the files created by this job
	locations []location    // where the messages were written, in order
	section   store.File    // what writeSection wrote
}

// writeRecords writes the queue's unwritten messages, and again those whose bodies must leave a
// linked segment. It calls writer before each record.
func (f *Files) writeRecords(j *writeJob, writer func() (*store.Writer, error)) error {
	j.locations = make([]location, 0, j.view.unwritten()) // growing a huge slice cannot be preempted
	write := func(s *slot, r *store.Record) error {
		w, err := writer()
		if err != nil {
			return err
		}
		e, err := w.Append(r)
		j.locations = append(j.locations, locationOf(e, s.file, w.Number()))
		return err
	}
	for n, c := range j.view.chunks {
		rewrite := j.rewrite.chunks[c.index]
		if rewrite == (slotSet{}) && !f.mayWrite(j, c) {
			continue
		}
		if n > 0 {
			f.pace.Step()
		}
		if err := f.writeChunk(j.view.number, c, rewrite, write); err != nil {
			return err
		}
	}
	return nil
}

// mayWrite reports whether a chunk has unwritten messages, or may have bodies in a vacated segment.
func (f *Files) mayWrite(j *writeJob, c *chunk) bool {
	if c.unwritten > 0 || !j.vacates {
		return c.unwritten > 0
	}
	known, cached := j.queue.spans[c.serial]
	return !cached || f.segments.vacates(known.segments)
}

// writeChunk calls write, in order, with the records that the snapshot must write for one chunk.
func (f *Files) writeChunk(queue uint64, c *chunk, rewrite slotSet, write func(*slot, *store.Record) error) error {
	slots, kept := c.allSlots(), c.occupied()
	refer := func(s *slot, r *store.Record) {
		b := &s.content.logged
		r.Body, r.Reference = nil, store.Reference{Segment: f.segments.fromLog[b.entry.File], Offset: b.start(), Length: b.length}
	}
	// A corrupt body stays where it is, so that it fails only its own message.
	copyBody := func(s *slot, r *store.Record, err error) error {
		if err == nil {
			return write(s, r)
		}
		if _, corrupt := errors.AsType[*store.Damage](err); !corrupt {
			return err
		}
		if s.file != 0 {
			f.segments.corrupt[s.segment] = true
			return nil
		}
		if linkErr := f.segments.link(s.content.logged.entry.File); linkErr != nil {
			return errors.Join(err, linkErr)
		}
		refer(s, r)
		return write(s, r)
	}
	var whole slotSet
	r := new(store.Record)
	for i := kept.from(0); i >= 0; i = kept.from(i + 1) {
		s, refers := &slots[i], false
		switch {
		case f.segments.mustCopy(s):
			refers = f.setSharedRecord(r, queue, c, i, s)
		case s.file == 0:
			c.setRecord(r, i, s, s.content)
			refer(s, r)
			refers = true
		case !rewrite.has(i):
			continue
		}
		if !refers {
			whole.add(i)
			continue
		}
		if err := f.wholeRecords(queue, c, slots, whole, copyBody); err != nil {
			return err
		}
		whole = slotSet{}
		if err := write(s, r); err != nil {
			return err
		}
	}
	return f.wholeRecords(queue, c, slots, whole, copyBody)
}
