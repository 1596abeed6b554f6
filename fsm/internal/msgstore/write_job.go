package msgstore

import (
	"errors"
	"runtime"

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
//
// Like the other long loops of a snapshot, it yields the CPU between chunks. The Go runtime
// preempts a goroutine only after 10 to 20 ms, which would delay the state machine by that much on
// a machine with few CPUs.
func (f *Files) writeRecords(j *writeJob, writer func() (*store.Writer, error)) error {
	j.locations = make([]location, 0, j.view.unwritten()) // growing a huge slice cannot be preempted
	write := func(s *slot, r store.Record) error {
		w, err := writer()
		if err != nil {
			return err
		}
		e, err := w.Append(&r)
		j.locations = append(j.locations, locationOf(e, s.file, w.Number()))
		return err
	}
	for n, c := range j.view.chunks {
		known, cached := j.queue.spans[c.serial]
		rewrite := j.rewrite.chunks[c.index]
		if c.unwritten == 0 && rewrite == (slotSet{}) && (!j.vacates || cached && !f.segments.vacates(known.segments)) {
			continue
		}
		if n > 0 {
			runtime.Gosched()
		}
		if err := f.writeChunk(j.view.number, c, rewrite, write); err != nil {
			return err
		}
	}
	return nil
}

// writeChunk calls write, in order, with the records that the snapshot must write for one chunk.
func (f *Files) writeChunk(queue uint64, c *chunk, rewrite slotSet, write func(*slot, store.Record) error) error {
	slots, kept := c.allSlots(), c.occupied()
	refer := func(s *slot, r store.Record) error {
		b := &s.content.logged
		r.Body, r.Reference = nil, store.Reference{Segment: f.segments.fromLog[b.entry.File], Offset: b.start(), Length: b.length}
		return write(s, r)
	}
	// A corrupt body stays where it is, so that it fails only its own message.
	copyBody := func(s *slot, r store.Record, err error) error {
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
		return refer(s, r)
	}
	var whole slotSet
	for i := kept.from(0); i >= 0; i = kept.from(i + 1) {
		switch s := &slots[i]; {
		case s.file != 0 && !f.segments.vacating[s.segment] && !rewrite.has(i):
		case s.file != 0 || s.inMemory() || f.segments.fromLog[s.content.logged.entry.File] == 0:
			whole.add(i)
		default:
			if err := f.wholeRecords(queue, c, slots, whole, copyBody); err != nil {
				return err
			}
			whole = slotSet{}
			if err := refer(s, c.record(i, s, s.content)); err != nil {
				return err
			}
		}
	}
	return f.wholeRecords(queue, c, slots, whole, copyBody)
}
