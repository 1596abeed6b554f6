package msgstore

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

// ListEach is like List for the live messages among ascending sequences.
func (q *Queue) ListEach(sequences []uint64, bytes int, into []Message) (out []Message, next uint64, loads []PendingRead) {
	return q.listBy(func(from uint64) (uint64, bool) {
		for ; len(sequences) > 0; sequences = sequences[1:] {
			if _, _, live := q.at(sequences[0]); live && sequences[0] >= from {
				return sequences[0], true
			}
		}
		return 0, false
	}, 1, len(sequences), bytes, into)
}

// listBy is like List, but uses find to select the next sequence.
func (q *Queue) listBy(find func(from uint64) (uint64, bool), from uint64, count, bytes int, into []Message) (out []Message, next uint64, loads []PendingRead) {
	first, ok := find(max(from, 1))
	if !ok {
		return into, max(from, 1), nil
	}
	return q.listFrom(find, first, from, count, bytes, into)
}

// listFrom continues listBy at the first sequence that find has returned. Its cache takes 12 KiB of
// stack, which the reader of an empty queue must not need.
//
//go:noinline
func (q *Queue) listFrom(find func(from uint64) (uint64, bool), first, from uint64, count, bytes int,
	into []Message) (out []Message, next uint64, loads []PendingRead) {
	out, next = into, max(from, 1)
	var cache SlotCache
	for sequence, ok := first, true; ok && count > 0 && bytes > 0; sequence, ok = find(next) {
		where, position, _ := q.at(sequence)
		c := q.chunks[where]
		s := cache.slot(c, position)
		if len(out) > len(into) && s.listedBytes() > bytes {
			break
		}
		msg := q.message(c, position, s)
		if s.needsLoad(&msg) {
			loads = append(loads, PendingRead{at: len(out), slot: *s})
		}
		out = append(out, msg)
		next, count, bytes = sequence+1, count-1, bytes-s.listedBytes()
	}
	return out, next, loads
}

// ListHeads is like List, but the messages may lack their bodies, and bytes limits only what must be
// read. The other fields of a message with a large body are not verified. listed is called with the
// priority level and the body size of each message.
func (q *Queue) ListHeads(from uint64, count, bytes int, listed func(code uint8, size int)) (out []Message, next uint64, loads []PendingRead) {
	next = max(from, 1)
	out = make([]Message, 0, min(uint64(count), q.last+1-min(next, q.last+1)))
	var cache SlotCache
	for sequence, ok := q.Next(next); ok && len(out) < count && bytes > 0; sequence, ok = q.Next(next) {
		where, position, _ := q.at(sequence)
		s := cache.slot(q.chunks[where], position)
		if s.content == nil {
			l := PendingRead{at: len(out), slot: *s, head: true}
			e := l.extent()
			loads, bytes = append(loads, l), bytes-int(e.To-e.From)
		} else {
			bytes -= len(s.content.Properties)
		}
		listed(levelCode(s.state), int(s.body))
		out, next = append(out, s.message(sequence)), sequence+1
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

// message returns a Message that has only its sequence and the content that is in memory.
func (s *slot) message(sequence uint64) Message {
	msg := Message{Sequence: sequence}
	if s.content != nil {
		s.content.copyTo(&msg)
	}
	return msg
}

// needsLoad reports whether the slot's message, as listed, lacks its content or its body.
func (s *slot) needsLoad(msg *Message) bool { return s.content == nil || len(msg.Body) != int(s.body) }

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
		msg := q.message(c, i, s)
		if s.needsLoad(&msg) {
			loads = append(loads, PendingRead{at: len(out), slot: *s})
		}
		out, statuses, bytes = append(out, msg), append(statuses, s.status()), bytes-s.listedBytes()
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

// MetadataSize returns the size of a live message's record without the body, which exceeds that of
// its properties and is the same on every node. ok is false if the message is not live.
func (q *Queue) MetadataSize(sequence uint64) (bytes int, ok bool) {
	where, position, ok := q.at(sequence)
	if !ok {
		return 0, false
	}
	var cache SlotCache
	s := &cache.slots(q.chunks[where])[position]
	return int(s.length - s.body), true
}

// packedSize returns the body size at a position of a packed chunk. It is a separate function to
// keep the large SlotCache out of its caller's stack frame.
func (c *chunk) packedSize(position int) int {
	var cache SlotCache
	return int(cache.slots(c)[position].body)
}
