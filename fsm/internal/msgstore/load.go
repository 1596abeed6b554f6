package msgstore

import (
	"cmp"
	"errors"
	"fmt"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"slices"

	"github.com/warrenmq/warren/fsm/store"
	"github.com/warrenmq/warren/fsm/store/segment"
)

// Limits on a single read from a file, in bytes.
const (
	maxReadBytes = 4 << 20 // total size of the read
	maxReadGap   = 4 << 10 // largest gap between two ranges that costs less to read than to skip
)

// PendingRead identifies a listed message whose content must still be read with Files.Load.
type PendingRead struct {
	at   int // index of the message in the slice that was listed
	slot slot
	head bool // the body is not needed; see ListHeads
}

// maxVerifiedBody is the size of a body beyond which ListHeads leaves it out of the record's read.
const maxVerifiedBody = 16 << 10

// isPartial reports whether the read ends before the body in the record.
func (l *PendingRead) isPartial() bool {
	return l.head && l.slot.segment == 0 && l.slot.body > maxVerifiedBody
}

func (l *PendingRead) extent() store.Extent {
	e := l.slot.extent()
	if l.isPartial() {
		e.To -= int64(l.slot.body)
	}
	return e
}

// Load reads the pending contents of a queue's listed messages into out. The queue need not be
// locked. The error wraps store.ErrGone if compaction has removed a file since the messages were
// listed, in which case the caller should list them again. After a *CorruptError, which f records,
// the other messages are loaded, and the caller must discard those that it lists.
func (f *Files) Load(queue uint64, out []Message, loads []PendingRead) error {
	err := load(f.dir, queue, out, loads)
	if _, corrupt := errors.AsType[*store.Damage](err); !corrupt {
		return err
	}
	found := &CorruptError{Queue: queue}
	for i, l := range loads {
		err := load(f.dir, queue, out, loads[i:i+1])
		if cause, corrupt := errors.AsType[*store.Damage](err); corrupt {
			f.noteCorrupt(messageKey{queue, out[l.at].Sequence}, cause, l.slot.content != nil)
			found.Sequences, found.cause = append(found.Sequences, out[l.at].Sequence), cmp.Or(found.cause, cause)
		} else if err != nil {
			return err
		}
	}
	if found.cause == nil { // the fault was transient, or between the records
		return nil
	}
	slices.Sort(found.Sequences)
	return found
}

// load reads the pending contents into out: first the records, then the bodies that are in
// segments. It needs no lock.
func load(dir *store.Dir, queue uint64, out []Message, loads []PendingRead) error {
	var records, bodies []fileRange
	for i := range loads {
		if s := &loads[i].slot; s.content == nil {
			records = append(slices.Grow(records, len(loads)-i), fileRange{i, source{queue: queue, number: s.file}, loads[i].extent()})
		} else {
			b := &s.content.logged
			bodies = append(bodies, fileRange{i, source{log: b.entry.File}, extentAt(b.start(), b.length)})
		}
	}
	err := readRanges(dir, records, newBuffer, func(at *fileRange, frame []byte) error {
		var r store.Record
		s, msg := &loads[at.load].slot, &out[loads[at.load].at]
		if !loads[at.load].isPartial() {
			if err := dir.Decode(frame, queue, s.file, at.From, msg.Sequence, &r); err != nil {
				return err
			}
		} else if !store.DecodeHead(frame, &r) {
			return at.corruption(dir, "record has invalid fields")
		}
		if r.Hash != s.hash {
			return at.corruption(dir, "record belongs to a different message")
		}
		contentOf(&r).copyTo(msg)
		if ref := r.Reference; ref.Segment != 0 && !loads[at.load].head {
			bodies = append(bodies, fileRange{at.load, source{queue: store.Segments, number: ref.Segment}, extentAt(ref.Offset, ref.Length)})
		}
		return nil
	})
	if err == nil {
		err = readRanges(dir, bodies, newBuffer, func(at *fileRange, body []byte) error {
			msg := &out[loads[at.load].at]
			if msg.Body = body; msg.content().Digest() != loads[at.load].slot.hash {
				return at.corruption(dir, bodyMismatch)
			}
			return nil
		})
	}
	if err == nil {
		return nil
	}
	if corruption, ok := errors.AsType[*store.Damage](err); ok {
		corruption.Queue = queue
	}
	return fmt.Errorf("read messages of queue %d: %w", queue, err)
}

const bodyMismatch = "body does not match the message's hash"

// source is a segment of the log or, if log is nil, a file of a store.Dir.
type source struct {
	log    *segment.File
	queue  uint64
	number uint32
}

// fileRange is the record or the body of one message.
type fileRange struct {
	load int // index of the PendingRead
	source
	store.Extent
}

func extentAt(offset, length uint32) store.Extent {
	return store.Extent{From: int64(offset), To: int64(offset) + int64(length)}
}

func (s source) read(dir *store.Dir, b []byte, from int64) error {
	if s.log != nil {
		return store.ReadLogInto(b, s.log, from)
	}
	return dir.ReadInto(b, s.queue, s.number, from)
}

func newBuffer(size int64) []byte {
	if size > largeBody {
		collectBefore(size)
	}
	return make([]byte, size)
}

func (r *fileRange) corruption(dir *store.Dir, what string) error {
	if r.log != nil {
		return &store.Damage{File: r.log.Name(), Offset: r.From, What: what}
	}
	return &store.Damage{File: dir.Path(r.queue, r.number), Offset: r.From, What: what}
}

// readRanges calls yield with the bytes of each range, and combines nearby ranges into one read.
func readRanges(dir *store.Dir, ranges []fileRange, allocate func(size int64) []byte, yield func(*fileRange, []byte) error) error {
	for len(ranges) > 0 {
		first, n := &ranges[0], 1
		from, to := first.From, first.To
		for ; n < len(ranges); n++ {
			r := &ranges[n]
			if r.source != first.source || r.From < to || r.From-to > maxReadGap || r.To-from > maxReadBytes {
				break
			}
			to = r.To
		}
		b := allocate(to - from)
		err := first.read(dir, b, from)
		for i := 0; i < n && err == nil; i++ {
			r := &ranges[i]
			err = yield(r, b[r.From-from:r.To-from:r.To-from])
		}
		if err != nil {
			return err
		}
		ranges = ranges[n:]
	}
	return nil
}

// wholeRecords calls yield, in order, with the record and the body of each of the chunk's messages
// in which. If one cannot be read, yield receives the error, and the fields that are in memory. The
// record is valid only during the call.
func (f *Files) wholeRecords(queue uint64, c *chunk, slots []slot, which slotSet, yield func(*slot, *store.Record, error) error) error {
	if which == (slotSet{}) {
		return nil
	}
	r := new(store.Record)
	var out []Message
	var loads []PendingRead
	for i := which.from(0); i >= 0; {
		if s := &slots[i]; s.inMemory() {
			c.setRecord(r, i, s, s.content)
			if err := yield(s, r, nil); err != nil {
				return err
			}
			i = which.from(i + 1)
			continue
		}
		out, loads = out[:0], loads[:0]
		for bytes := 0; i >= 0 && !slots[i].inMemory() && bytes < streamBufferBytes; i = which.from(i + 1) {
			loads = append(loads, PendingRead{at: len(out), slot: slots[i]})
			out = append(out, slots[i].message(c.first()+uint64(i)))
			bytes += int(slots[i].length)
		}
		failed := load(f.dir, queue, out, loads) != nil
		for n := range out {
			var err error
			if failed {
				err = f.Load(queue, out, loads[n:n+1])
			}
			s := &loads[n].slot
			c.setRecord(r, int(out[n].Sequence-c.first()), s, out[n].content())
			if err := yield(s, r, err); err != nil {
				return err
			}
		}
	}
	return nil
}

// collectBefore collects garbage if a buffer of the given size would bring the heap near the
// runtime's memory limit. The runtime would do so only after the allocation, and by then the
// previous large body and this one are both resident.
func collectBefore(bytes int64) {
	limit := debug.SetMemoryLimit(-1)
	if bytes < limit/16 { // too small to matter, and too frequent to collect for
		return
	}
	heap := []metrics.Sample{{Name: "/memory/classes/heap/objects:bytes"}}
	metrics.Read(heap)
	if int64(heap[0].Value.Uint64())+bytes > limit/2 {
		runtime.GC()
	}
}
