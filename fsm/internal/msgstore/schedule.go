package msgstore

import "slices"

// dueTime identifies a delayed message and the time, in Unix ms, at which it is due.
type dueTime struct {
	at       int64
	sequence uint64
}

func (a dueTime) before(b dueTime) bool {
	return a.at < b.at || a.at == b.at && a.sequence < b.sequence
}

// schedule is a min-heap of a delay queue's messages, ordered by due time and then by sequence. It
// takes 16 bytes per message and needs no timers. It is derived from the messages and is not
// replicated.
type schedule []dueTime

func (h *schedule) add(a dueTime) {
	*h = append(*h, a)
	s := *h
	for i := len(s) - 1; i > 0; {
		parent := (i - 1) / 2
		if !s[i].before(s[parent]) {
			return
		}
		s[i], s[parent] = s[parent], s[i]
		i = parent
	}
}

// pop removes the earliest element.
func (h *schedule) pop() {
	s := *h
	last := len(s) - 1
	s[0] = s[last]
	s = s[:last]
	s.down(0)
	if *h = s; cap(s) > 1024 && len(s) < cap(s)/4 {
		*h = slices.Clone(s)
	}
}

func (h schedule) down(i int) {
	for {
		child := 2*i + 1
		if child >= len(h) {
			return
		}
		if child+1 < len(h) && h[child+1].before(h[child]) {
			child++
		}
		if !h[child].before(h[i]) {
			return
		}
		h[i], h[child] = h[child], h[i]
		i = child
	}
}

// heapify establishes the heap order.
func (h schedule) heapify() {
	for i := len(h)/2 - 1; i >= 0; i-- {
		h.down(i)
	}
}

// scheduleReader reads a schedule in order without changing it. Its cost depends on the number of
// elements read, not on the size of the schedule.
type scheduleReader struct {
	schedule schedule
	frontier schedulePositions
}

func (h schedule) read() scheduleReader {
	r := scheduleReader{schedule: h}
	if len(h) > 0 {
		r.frontier.add(h, 0)
	}
	return r
}

// next returns the next element, unless there is none or it is not due at now.
func (r *scheduleReader) next(now int64) (a dueTime, ok bool) {
	h := r.schedule
	if len(r.frontier) == 0 || h[r.frontier[0]].at > now {
		return a, false
	}
	i := r.frontier.pop(h)
	for child := 2*i + 1; child <= 2*i+2 && child < len(h); child++ {
		r.frontier.add(h, child)
	}
	return h[i], true
}

// schedulePositions is a min-heap of indexes into a schedule. While the schedule is read in order
// of due time, it holds the elements that may come next.
type schedulePositions []int

func (p *schedulePositions) add(h schedule, position int) {
	*p = append(*p, position)
	s := *p
	for i := len(s) - 1; i > 0; {
		parent := (i - 1) / 2
		if !h[s[i]].before(h[s[parent]]) {
			return
		}
		s[i], s[parent] = s[parent], s[i]
		i = parent
	}
}

func (p *schedulePositions) pop(h schedule) (position int) {
	s := *p
	position = s[0]
	s[0] = s[len(s)-1]
	s = s[:len(s)-1]
	*p = s
	for i := 0; ; {
		child := 2*i + 1
		if child >= len(s) {
			return position
		}
		if child+1 < len(s) && h[s[child+1]].before(h[s[child]]) {
			child++
		}
		if !h[s[child]].before(h[s[i]]) {
			return position
		}
		s[i], s[child] = s[child], s[i]
		i = child
	}
}

// EnableSchedule switches the queue to tracking each message's due time individually, as a delay
// queue requires. A message's own expiry time then serves as its due time.
func (q *Queue) EnableSchedule() {
	q.schedule, q.expiring = new(schedule), nil
	for _, c := range q.chunks {
		for i := c.live.from(0); i >= 0; i = c.after(i) {
			*q.schedule = append(*q.schedule, dueTime{c.expiresAt(i), c.first() + uint64(i)})
		}
	}
	q.schedule.heapify()
}

// minRebuilt is the number of removed messages up to which a schedule is not rebuilt.
const minRebuilt = 64

// PruneSchedule drops removed messages from the front of the schedule, and all of them once they are
// more than half of it.
func (q *Queue) PruneSchedule() {
	if uint64(len(*q.schedule)) > 2*q.count+minRebuilt {
		*q.schedule = slices.Clone(slices.DeleteFunc(*q.schedule, func(a dueTime) bool { return !q.IsLive(a.sequence) }))
		q.schedule.heapify()
	}
	for len(*q.schedule) > 0 && !q.IsLive((*q.schedule)[0].sequence) {
		q.schedule.pop()
	}
}

// IsLive reports whether the queue has a message, and it does not await dead-lettering.
func (q *Queue) IsLive(sequence uint64) bool {
	_, _, ok := q.at(sequence)
	return ok
}

// HasDue reports whether any delayed message is due at time now. EnableSchedule must have been
// called.
func (q *Queue) HasDue(now int64) bool { return len(*q.schedule) > 0 && (*q.schedule)[0].at <= now }

// FirstDue returns the delayed message that is due first. The schedule must have been pruned.
func (q *Queue) FirstDue() (sequence uint64, ok bool) {
	if len(*q.schedule) == 0 {
		return 0, false
	}
	return (*q.schedule)[0].sequence, true
}

// IsDue reports whether a delayed message is live and due at time now.
func (q *Queue) IsDue(sequence uint64, now int64) bool {
	where, position, ok := q.at(sequence)
	return ok && q.chunks[where].expiresAt(position) <= now
}

// DueReader finds the messages of a delay queue in order of due time. It is valid until the queue
// changes.
type DueReader struct {
	queue    *Queue
	schedule scheduleReader
}

// ReadDue returns a reader at the earliest message. EnableSchedule must have been called.
func (q *Queue) ReadDue() DueReader { return DueReader{q, q.schedule.read()} }

// Next returns the next message and its due time, unless there is none or it is not due at now.
func (r *DueReader) Next(now int64) (sequence uint64, at int64, ok bool) {
	for {
		if a, ok := r.schedule.next(now); !ok || r.queue.IsLive(a.sequence) {
			return a.sequence, a.at, ok
		}
	}
}

// ListedBytes returns what a message counts towards the size of a list. Reusing cache across calls
// avoids unpacking the same part of the index repeatedly.
func (q *Queue) ListedBytes(cache *SlotCache, sequence uint64) int {
	where, position, _ := q.slotOf(sequence)
	s := cache.slot(q.chunks[where], position)
	return s.listedBytes()
}

// ListDue is like List, but lists the delayed messages that are due at time now, earliest first. It
// lists nothing unless EnableSchedule has been called. It leaves out the sequences in without.
func (q *Queue) ListDue(now int64, count, bytes int, without map[uint64]bool) (out []Message, loads []PendingRead) {
	if q.schedule == nil {
		return nil, nil
	}
	var cache SlotCache
	for due := q.ReadDue(); len(out) < count; {
		sequence, _, ok := due.Next(now)
		if !ok {
			break
		}
		if without[sequence] {
			continue
		}
		where, position, _ := q.at(sequence)
		c := q.chunks[where]
		s := cache.slot(c, position)
		bytes -= s.listedBytes()
		if bytes < 0 && len(out) > 0 {
			break
		}
		msg := q.message(c, position, s)
		if s.needsLoad(&msg) {
			loads = append(loads, PendingRead{at: len(out), slot: *s})
		}
		out = append(out, msg)
	}
	return out, loads
}
