package msgstore

import (
	"errors"
	"fmt"
	"runtime"
	"runtime/debug"
	"runtime/metrics"

	"github.com/warrenmq/warren/fsm/store"
)

// Limits of a single read from a message file, in bytes.
const (
	maxReadBytes = 4 << 20 // total size of the read
	maxReadGap   = 4 << 10 // largest gap between two records that costs less to read than to skip
)

// PendingRead identifies a listed message whose content must still be read with Files.Load.
type PendingRead struct {
	at   int // index of the message in the slice that was listed
	slot slot
}

// List appends live messages to the slice into, starting at sequence number from, and returns the
// sequence number at which to continue. It stops after count messages or when their bodies reach
// the size bytes, but lists at least one message. loads identifies the listed messages whose
// content must still be read from a file.
func (q *Queue) List(from uint64, count, bytes int, into []Message) (out []Message, next uint64, loads []PendingRead) {
	return q.listBy(q.Next, from, count, bytes, into)
}

// ListLevel is like List, but lists only the messages of one priority level.
func (q *Queue) ListLevel(code uint8, from uint64, count, bytes int, into []Message) (out []Message, next uint64, loads []PendingRead) {
	return q.listBy(func(from uint64) (uint64, bool) { return q.NextInLevel(code, from) }, from, count, bytes, into)
}

// listBy is like List, but uses find to select the next sequence.
func (q *Queue) listBy(find func(from uint64) (uint64, bool), from uint64, count, bytes int, into []Message) (out []Message, next uint64, loads []PendingRead) {
	out, next = into, max(from, 1)
	var cache SlotCache
	for sequence, ok := find(next); ok && count > 0 && bytes > 0; sequence, ok = find(next) {
		where, position, _ := q.at(sequence)
		c := q.chunks[where]
		s := &cache.slots(c)[position]
		if len(out) > len(into) && s.listedBytes() > bytes {
			break
		}
		msg := q.message(c, position, s)
		if s.content == nil {
			loads = append(loads, PendingRead{at: len(out), slot: *s})
		}
		out = append(out, msg)
		next, count, bytes = sequence+1, count-1, bytes-s.listedBytes()
	}
	return out, next, loads
}

// message builds the Message for a slot. The content fields are set only if the content is in
// memory.
func (q *Queue) message(c *chunk, position int, s *slot) Message {
	msg := Message{Sequence: c.first() + uint64(position), DeliveryCount: s.deliveries(),
		Redelivered: s.deliveries() > 0, Claimed: s.state&slotClaimed != 0,
		Expires: q.expiry(c, position), NotBefore: c.notBefore(position)}
	if s.content != nil {
		s.content.copyTo(&msg)
	}
	return msg
}

// Load reads the pending contents of a queue's listed messages into out. The queue need not be
// locked. The error wraps store.ErrGone if compaction has removed a file since the messages were
// listed, in which case the caller should list them again. Corruption is also recorded in f.
func (f *Files) Load(queue uint64, out []Message, loads []PendingRead) error {
	err := load(f.dir, queue, out, loads)
	if err != nil {
		var corruption *store.Damage
		if errors.As(err, &corruption) {
			f.ReportCorruption(corruption)
		}
	}
	return err
}

// load reads the pending contents into out, combining nearby records into a single read. It needs
// no lock.
func load(dir *store.Dir, queue uint64, out []Message, loads []PendingRead) error {
	for len(loads) > 0 {
		first := &loads[0].slot
		from, to := int64(first.offset), int64(first.offset)+int64(first.length)
		n := 1
		for ; n < len(loads); n++ {
			s := &loads[n].slot
			start, end := int64(s.offset), int64(s.offset)+int64(s.length)
			if s.file != first.file || start < to || start-to > maxReadGap || end-from > maxReadBytes {
				break
			}
			to = end
		}
		if to-from > largeBody {
			collectBefore(to - from)
		}
		b, err := dir.Read(queue, first.file, from, to)
		if err != nil {
			return fmt.Errorf("read messages of queue %d: %w", queue, err)
		}
		for _, l := range loads[:n] {
			at := int64(l.slot.offset)
			var r store.Record
			frame := b[at-from : at-from+int64(l.slot.length)]
			msg := &out[l.at]
			if err := dir.Decode(frame, queue, l.slot.file, at, msg.Sequence, &r); err != nil {
				return fmt.Errorf("read messages of queue %d: %w", queue, err)
			}
			if r.Hash != l.slot.hash {
				return fmt.Errorf("read messages of queue %d: %w", queue,
					&store.Damage{File: dir.Path(queue, l.slot.file), Offset: at, Queue: queue,
						What: "record belongs to a different message"})
			}
			contentOf(&r).copyTo(msg)
		}
		loads = loads[n:]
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
	if metrics.Read(heap); int64(heap[0].Value.Uint64())+bytes > limit/2 {
		runtime.GC()
	}
}

// eachStored calls yield for each message, including those that await dead-lettering, starting at
// sequence number from. It stops when yield returns false.
func (q *Queue) eachStored(from uint64, yield func(c *chunk, position int) bool) {
	if from = max(from, 1); from > q.last {
		return
	}
	where, exact := q.find((from - 1) / chunkSlots)
	position := 0
	if exact {
		position = int((from - 1) % chunkSlots)
	}
	for ; where < len(q.chunks); where++ {
		c := q.chunks[where]
		kept := c.occupied()
		for i := kept.from(position); i >= 0; i = kept.from(i + 1) {
			if !yield(c, i) {
				return
			}
		}
		position = 0
	}
}

// ListStored is like List, but includes the messages that await dead-lettering, ends at sequence
// number to, and also returns each message's status. next is 0 if no message remains.
func (q *Queue) ListStored(from, to uint64, count, bytes int) (out []Message, statuses []Status, next uint64, loads []PendingRead) {
	var cache SlotCache
	q.eachStored(from, func(c *chunk, i int) bool {
		sequence := c.first() + uint64(i)
		if sequence > to {
			return false
		}
		s := &cache.slots(c)[i]
		if len(out) >= count || len(out) > 0 && s.listedBytes() > bytes {
			next = sequence
			return false
		}
		if s.content == nil {
			loads = append(loads, PendingRead{at: len(out), slot: *s})
		}
		out, statuses, bytes = append(out, q.message(c, i, s)), append(statuses, s.status()), bytes-s.listedBytes()
		return true
	})
	return out, statuses, next, loads
}

// SkipStored skips up to n messages, including those that await dead-lettering, starting at
// sequence number from. It returns the sequence number at which to continue and the number skipped.
// Its cost is proportional to n/256.
func (q *Queue) SkipStored(from, n uint64) (next, skipped uint64) {
	next = max(from, 1)
	where, exact := q.find((next - 1) / chunkSlots)
	for ; where < len(q.chunks) && skipped < n; where, exact = where+1, false {
		c := q.chunks[where]
		kept := c.occupied()
		first := 0
		if exact {
			first = int((next - 1) % chunkSlots)
		}
		if count := uint64(kept.count()); first == 0 && skipped+count <= n {
			skipped, next = skipped+count, c.first()+chunkSlots
			continue
		}
		for i := kept.from(first); i >= 0 && skipped < n; i = kept.from(i + 1) {
			skipped, next = skipped+1, c.first()+uint64(i)+1
		}
	}
	return next, skipped
}

// NextStored is like Next, but also finds messages that await dead-lettering.
func (q *Queue) NextStored(from uint64) (sequence uint64, ok bool) {
	q.eachStored(from, func(c *chunk, position int) bool {
		sequence, ok = c.first()+uint64(position), true
		return false
	})
	return sequence, ok
}

// BodySize returns the body size of a message, which must be live or awaiting dead-lettering.
func (q *Queue) BodySize(sequence uint64) int {
	where, position, _ := q.slotOf(sequence)
	c := q.chunks[where]
	if c.packed != nil {
		return c.packedSize(position)
	}
	return int(c.slots[position].body)
}

// packedSize returns the body size at a position of a packed chunk. It is a separate function to
// keep the large SlotCache out of its caller's stack frame.
func (c *chunk) packedSize(position int) int {
	var cache SlotCache
	return int(cache.slots(c)[position].body)
}
