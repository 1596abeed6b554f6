package msgstore

import (
	"cmp"
	"errors"

	"github.com/warrenmq/warren/fsm/store"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

// A body that a snapshot would copy into the files of several queues goes to a body file instead:
// one that leaves a vacated segment, is too large for a log entry, or comes from a backup. Once it is
// written, a body file is a linked segment like any other.

// sharedBody is a body that the current snapshot stores for several queues.
type sharedBody struct {
	id [2]uint64       // of its message
	at store.Reference // the zero value until it is written
}

// mustCopy reports whether the current snapshot has to write the slot's body.
func (l *linkedSegments) mustCopy(s *slot) bool {
	if s.file != 0 {
		return l.vacating[s.segment]
	}
	return s.inMemory() || l.fromLog[s.content.logged.entry.File] == 0
}

// bodiesToCopy calls yield for each chunk with bodies of at least MinLoggedBody that the jobs copy.
func (f *Files) bodiesToCopy(jobs []*writeJob, yield func(queue uint64, c *chunk, slots []slot, which slotSet) error) error {
	var cache SlotCache
	for _, j := range jobs {
		for n, c := range j.view.chunks {
			if !f.mayWrite(j, c) {
				continue
			}
			if n > 0 {
				f.pace.Step()
			}
			var which slotSet
			slots, kept := cache.slots(c), c.occupied()
			for i := kept.from(0); i >= 0; i = kept.from(i + 1) {
				if slots[i].body >= MinLoggedBody && f.segments.mustCopy(&slots[i]) {
					which.add(i)
				}
			}
			if err := yield(j.view.number, c, slots, which); err != nil {
				return err
			}
		}
	}
	return nil
}

// findSharedBodies returns the bodies that several jobs copy, by the hash of their message, unless
// they are too few for a file of their own.
func (f *Files) findSharedBodies(jobs []*writeJob) map[uint64]sharedBody {
	seen, shared := map[uint64]bool{}, map[uint64]sharedBody{}
	var saved int64
	_ = f.bodiesToCopy(jobs, func(_ uint64, _ *chunk, slots []slot, which slotSet) error {
		for i := which.from(0); i >= 0; i = which.from(i + 1) {
			if s := &slots[i]; seen[s.hash] {
				shared[s.hash], saved = sharedBody{}, saved+int64(s.body)
			} else {
				seen[s.hash] = true
			}
		}
		return nil
	})
	if saved < f.segments.minLive {
		return nil
	}
	return shared
}

// writeBodyFiles writes and fsyncs the bodies that several jobs copy, and sets linkedSegments.shared.
func (f *Files) writeBodyFiles(jobs []*writeJob) error {
	l := &f.segments
	if l.shared = f.findSharedBodies(jobs); len(l.shared) == 0 {
		return nil
	}
	w := bodyWriter{segments: l, roll: f.rollSize(), pace: f.pace}
	err := f.bodiesToCopy(jobs, func(queue uint64, c *chunk, slots []slot, which slotSet) error {
		var missing slotSet
		for i := which.from(0); i >= 0; i = which.from(i + 1) {
			if b, ok := l.shared[slots[i].hash]; ok && b.at.Segment == 0 {
				missing.add(i)
			}
		}
		return f.wholeRecords(queue, c, slots, missing, w.write)
	})
	return cmp.Or(err, w.finish())
}

type bodyWriter struct {
	segments *linkedSegments
	roll     int64
	pace     *vfs.Pace
	file     *store.Writer // nil between two files
}

func (w *bodyWriter) write(_ *slot, r *store.Record, err error) error {
	if _, corrupt := errors.AsType[*store.Damage](err); corrupt {
		return nil // it is left to writeChunk
	} else if err != nil {
		return err
	}
	l := w.segments
	if w.file == nil {
		l.last++
		if w.file, err = l.dir.Create(store.Segments, l.last); err != nil {
			return err
		}
		w.file.Paced(w.pace)
	}
	l.shared[r.Hash] = sharedBody{r.ID, w.file.AppendBody(r.Body)}
	if w.file.Length() >= w.roll {
		return w.finish()
	}
	return nil
}

func (w *bodyWriter) finish() error {
	if w.file == nil {
		return nil
	}
	file, err := w.file.Finish()
	if w.file = nil; err == nil {
		w.segments.lengths[file.Number], w.segments.unused[file.Number] = file.Length, true
	}
	return err
}

// setSharedRecord sets r to the record of a message whose body writeBodyFiles has stored. ok is false
// for any other message, and if its previous record is unreadable.
func (f *Files) setSharedRecord(r *store.Record, queue uint64, c *chunk, position int, s *slot) (ok bool) {
	b := f.segments.shared[s.hash]
	if b.at.Segment == 0 {
		return false
	}
	if s.content != nil {
		c.setRecord(r, position, s, s.content)
	} else {
		at := s.extent()
		frame, err := f.dir.Read(queue, s.file, at.From, at.To)
		if err != nil || f.dir.Decode(frame, queue, s.file, at.From, c.first()+uint64(position), r) != nil {
			return false
		}
	}
	r.Body, r.Reference = nil, b.at
	return r.ID == b.id && r.Hash == s.hash && s.body == b.at.Length
}

// noteUsed records that the index refers to the segments of the locations.
func (l *linkedSegments) noteUsed(locations []location) {
	for i := 0; i < len(locations) && len(l.unused) > 0; i++ {
		delete(l.unused, locations[i].segment)
	}
}

// endSharing removes the body files that a failed snapshot has not used. Otherwise each attempt on a
// full disk would leave less space for the next.
func (l *linkedSegments) endSharing() {
	for number := range l.unused {
		l.remove(number)
	}
	l.shared = nil
}
