package msgstore

import "slices"

// queueUpdates collects a snapshot's changes to the queues and runs them in order, about one
// chunk's worth each time it takes the caller's lock. Each wait for that lock can last as long as
// applying a log entry, which is too long to repeat for each of many small queues.
type queueUpdates struct {
	withQueues func(numbers []uint64, f func(int, *Queue))
	numbers    []uint64
	changes    []func(*Queue)
	weight     int    // the messages that the changes touch, plus updateWeight for each change
	spare      []slot // see Queue.changeAndPack
}

// updateWeight is the fixed cost of one change to a queue, in messages.
const updateWeight = 3

// add schedules a change that touches the given number of messages.
func (u *queueUpdates) add(number uint64, messages int, change func(*Queue)) {
	u.numbers, u.changes = append(u.numbers, number), append(u.changes, change)
	u.weight += messages + updateWeight
	if u.weight >= chunkSlots {
		u.flush()
	}
}

// flush runs the scheduled changes.
func (u *queueUpdates) flush() {
	if len(u.numbers) > 0 {
		u.withQueues(u.numbers, func(i int, q *Queue) { u.changes[i](q) })
	}
	clear(u.changes)
	u.numbers, u.changes, u.weight = u.numbers[:0], u.changes[:0], 0
}

// now runs the scheduled changes and then f, which is not called if the queue no longer exists.
func (u *queueUpdates) now(number uint64, f func(*Queue)) { u.add(number, chunkSlots, f) }

// install updates the queue with the file locations of its newly written messages. It copies the
// contents of messages near the head of the queue and evicts the others from memory. Either way,
// the log entries that published the messages can then be garbage collected.
func (j *writeJob) install(keep bool, copied contentCopies, updates *queueUpdates) {
	keep = keep && !j.view.stream && !j.view.byDueTime // their heads are not read next
	var ahead uint64                                   // bytes of messages ahead of the next one, estimated for those written earlier
	rest := j.locations
	for _, c := range j.view.chunks {
		trashed := j.view.trashedIn(c.index)
		ahead += uint64(max(c.count-c.unwritten-trashed.count(), 0)) * (contentBytes + j.view.bytes/max(j.view.count, 1))
		n := 0
		for n < len(rest) && rest[n].sequence < c.first()+chunkSlots {
			n++
		}
		if n == 0 {
			continue
		}
		locations := rest[:n]
		rest = rest[n:]
		copies := noCopies[:n]
		if keep && ahead < headCacheBytes {
			copies = make([]*Content, n)
		}
		for i, p := range locations {
			if keep && p.from == 0 && ahead < headCacheBytes && !trashed.has(int(p.sequence-c.first())) {
				content := c.slots[p.sequence-c.first()].content
				copies[i] = copied.copyOf(content)
				ahead += content.Size()
			}
		}
		updates.add(j.view.number, len(locations), func(m *Queue) {
			m.changeAndPack(c.first(), &updates.spare, func() {
				for i, p := range locations {
					m.setLocation(p, copies[i])
				}
			})
		})
	}
}

// noCopies is never written.
var noCopies [chunkSlots]*Content

// changeAndPack calls change, and then packs the chunk that has a sequence. A full chunk that is shared
// with a snapshot is copied into spare, which is free again if packing succeeds.
func (q *Queue) changeAndPack(sequence uint64, spare *[]slot, change func()) {
	var copied *chunk
	where, found := q.find((sequence - 1) / chunkSlots)
	if found && q.chunks[where].epoch != q.epoch && len(q.chunks[where].slots) == chunkSlots {
		copied = q.copyChunk(where, slices.Grow((*spare)[:0], chunkSlots)[:0:chunkSlots])
		*spare = nil
	}
	change()
	q.packAt(sequence)
	if copied != nil && q.chunks[where].packed != nil {
		*spare = copied.slots
	}
}

// releaseMemory packs the index chunks that have changed, then evicts message contents that are
// already in a file until the rest fit the memory budget. Each queue keeps the same fraction of its
// contents, starting at its head.
func (s *Snapshot) releaseMemory(updates *queueUpdates) {
	for i := range s.Views {
		for _, c := range s.Views[i].chunks {
			if c.packable() {
				updates.add(s.Views[i].number, c.count, func(q *Queue) { q.packAt(c.first()) })
			}
		}
	}
	updates.flush()
	total, budget := s.Memory()
	if total <= budget {
		return
	}
	for i := range s.Views {
		if v := &s.Views[i]; slices.ContainsFunc(v.chunks, func(c *chunk) bool { return c.cached > 0 }) {
			v.evictDownTo(float64(budget)/float64(total), updates)
		}
	}
	updates.flush()
}

// evictDownTo evicts the queue's written contents until the given share of its memory remains.
func (v *QueueView) evictDownTo(share float64, updates *queueUpdates) {
	const chunksPerLock = 16
	var keep uint64
	for end := v.ownChunks; end > 0; end -= chunksPerLock {
		updates.add(v.number, int(min(v.count, chunkSlots)), func(q *Queue) {
			if end == v.ownChunks {
				keep = uint64(float64(q.memory) * share)
			}
			q.evict(keep, end, chunksPerLock)
		})
	}
}
