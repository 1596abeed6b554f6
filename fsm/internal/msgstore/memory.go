package msgstore

// MemoryUsage is the memory that one or more queues use, in bytes.
type MemoryUsage struct {
	Contents  uint64 // message contents; a shared message counts once per queue
	Unwritten uint64 // the part of Contents that is not in a file yet and cannot be evicted
	Index     uint64 // the per-message index
}

// Sub subtracts other from u.
func (u *MemoryUsage) Sub(other MemoryUsage) {
	u.Contents -= other.Contents
	u.Unwritten -= other.Unwritten
	u.Index -= other.Index
}

// Add adds other to u.
func (u *MemoryUsage) Add(other MemoryUsage) {
	u.Contents += other.Contents
	u.Unwritten += other.Unwritten
	u.Index += other.Index
}

// MemoryUsage returns the memory that the queue uses.
func (q *Queue) MemoryUsage() MemoryUsage { return MemoryUsage{q.memory, q.unwritten, q.index} }

// location is the position of a message's record in a file.
type location struct {
	sequence uint64
	offset   int64
	length   uint32
	file     uint32
}

// setLocation records that a message has moved to the location p from the file numbered from, where
// 0 means memory. If the message comes from memory, its content is replaced with copied, or evicted
// if copied is nil. setLocation does nothing if the message has been removed or is no longer in
// that file.
func (q *Queue) setLocation(p location, from uint32, copied *Content) {
	where, position, ok := q.slotOf(p.sequence)
	if !ok || !q.chunks[where].contains(position) {
		return
	}
	c := q.writable(where)
	s := &c.slots[position]
	if s.file != from {
		return
	}
	if from == 0 {
		c.unwritten--
		q.unwritten -= s.size()
		if copied == nil {
			q.evictContent(c, s)
		} else {
			s.content = copied
		}
	}
	s.file, s.offset, s.length = p.file, uint64(p.offset), p.length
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

// install updates the queue with the file locations of its newly written messages. It copies the
// contents of messages near the head of the queue and evicts the others from memory. Either way,
// the log entries that published the messages can then be garbage collected.
func (j *writeJob) install(keep bool, shared contentCopies, withQueue func(uint64, func(*Queue))) {
	locations := j.locations
	var ahead uint64 // bytes of messages ahead of this chunk, estimated from the average size
	for _, c := range j.view.chunks {
		near := ahead < headCacheBytes
		ahead += uint64(c.count) * (contentBytes + j.view.bytes/max(j.view.count, 1))
		if c.unwritten == 0 {
			continue
		}
		n := c.unwritten
		copies := make([]*Content, n)
		if keep && near {
			at := 0
			for i := range c.slots {
				if c.contains(i) && c.slots[i].file == 0 {
					copies[at] = shared.copyOf(c.slots[i].content)
					at++
				}
			}
		}
		withQueue(j.view.number, func(m *Queue) {
			for i, p := range locations[:n] {
				m.setLocation(p, 0, copies[i])
			}
			m.packAt(c.first())
		})
		locations = locations[n:]
	}
}

// releaseMemory packs the index chunks that have changed, then evicts message contents that are
// already in a file until the rest fit the memory budget. Each queue keeps the same fraction of its
// contents, starting at its head.
func (s *Snapshot) releaseMemory() {
	views, withQueue := s.Views, s.WithQueue
	for i := range views {
		for _, c := range views[i].chunks {
			if c.packable() {
				withQueue(views[i].number, func(q *Queue) { q.packAt(c.first()) })
			}
		}
	}
	total, budget := s.Memory()
	if total <= budget {
		return
	}
	share := float64(budget) / float64(total)
	for i := range views {
		const chunksPerLock = 16
		var keep uint64
		for end, first := 1<<62, true; end > 0; first = false {
			at := end
			end = 0
			withQueue(views[i].number, func(q *Queue) {
				if first {
					keep = uint64(float64(q.memory) * share)
				}
				end = q.evict(keep, at, chunksPerLock)
			})
		}
	}
}
