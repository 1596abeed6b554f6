package msgstore

import "github.com/warrenmq/warren/fsm/store"

// MemoryUsage is the memory that one or more queues use, in bytes.
type MemoryUsage struct {
	Contents  uint64 // message contents; a shared message counts once per queue
	Unwritten uint64 // the part of Contents that is not in a file yet and cannot be evicted
	Index     uint64 // the per-message index
	Large     uint64 // the part of Unwritten that belongs to bodies above largeBody
}

// Sub subtracts other from u.
func (u *MemoryUsage) Sub(other MemoryUsage) {
	u.Contents -= other.Contents
	u.Unwritten -= other.Unwritten
	u.Index -= other.Index
	u.Large -= other.Large
}

// Add adds other to u.
func (u *MemoryUsage) Add(other MemoryUsage) {
	u.Contents += other.Contents
	u.Unwritten += other.Unwritten
	u.Index += other.Index
	u.Large += other.Large
}

// MemoryUsage returns the memory that the queue uses, with its trash.
func (q *Queue) MemoryUsage() MemoryUsage {
	u := MemoryUsage{q.memory, q.unwritten, q.index, q.large}
	if q.trash != nil {
		u.Add(q.trash.MemoryUsage())
	}
	return u
}

// largeBody is the size, in bytes, above which a body leaves memory as soon as it is in a file.
const largeBody = 4 << 20

// countUnwritten counts a slot's content as unwritten if sign is 1, and undoes that if sign is
// ^uint64(0).
func (q *Queue) countUnwritten(s *slot, sign uint64) {
	q.unwritten += sign * s.size()
	if s.body > largeBody {
		q.large += sign * s.size()
	}
}

// location is the position of a message's new record in a file.
type location struct {
	sequence uint64
	offset   int64
	length   uint32 // as stored
	file     uint32
	segment  uint32 // see slot.segment
	from     uint32 // the file of the previous record; 0 if there is none
}

func locationOf(e store.Entry, from, file uint32) location {
	return location{sequence: e.Sequence, offset: e.Offset, length: e.Length, file: file, segment: e.Segment, from: from}
}

// setLocation records that a message has moved to the location p. If the message comes from memory,
// its content is replaced with copied, or evicted if copied is nil. setLocation does nothing if the
// message has been removed or is no longer in the file p.from.
func (q *Queue) setLocation(p location, copied *Content) {
	where, position, ok := q.slotOf(p.sequence)
	if !ok || !q.chunks[where].contains(position) {
		if q.trash != nil {
			q.trash.setLocation(p, nil)
		}
		return
	}
	c := q.writable(where)
	s := &c.slots[position]
	if s.file != p.from {
		return
	}
	if p.from == 0 {
		c.unwritten--
		q.countUnwritten(s, ^uint64(0))
		if copied == nil {
			q.evictContent(c, s)
		} else {
			s.content = copied
		}
	}
	s.moveTo(p)
}

// evictContent drops a slot's content from memory.
func (q *Queue) evictContent(c *chunk, s *slot) {
	if s.content != nil {
		c.cached--
		q.memory -= s.size()
		q.census.add(s, ^uint64(0))
		s.content = nil
		q.census.add(s, 1)
	}
}

// evict drops message contents that are already in a file from memory, newest first, until at most
// keep bytes remain. Each call processes at most limit chunks, going backwards from
// q.chunks[end-1]. It returns the value of end for the next call, or 0 when it is done.
func (q *Queue) evict(keep uint64, end, limit int) int {
	end = min(end, len(q.chunks))
	for ; end > 0 && limit > 0 && q.memory > keep; end, limit = end-1, limit-1 {
		if c := q.chunks[end-1]; c.cached == c.unwritten {
			continue // no content in this chunk is both in memory and in a file
		}
		c := q.writable(end - 1)
		for i := len(c.slots) - 1; i >= 0 && q.memory > keep; i-- {
			if c.slots[i].file != 0 {
				q.evictContent(c, &c.slots[i])
			}
		}
		q.pack(end - 1)
	}
	if q.memory <= keep {
		return 0
	}
	return end
}

// headCacheBytes is how many bytes of messages at the head of a queue stay in memory after they are
// written, if the memory budget allows. Keeping more would cost a tenth of a CPU in copying under
// full load, and later messages can be read back from their file before a consumer reaches them.
const headCacheBytes = 16 << 20
