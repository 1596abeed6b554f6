package fsm

// Kept is a message stored in a queue: either live, or dying and awaiting dead-lettering.
type Kept struct {
	Message       // Properties are as published, including BCC
	Dying    bool // awaits dead-lettering; Reason is the cause
	Reason   Reason
	Claimed  bool  // claimed for delivery; see Claim
	Deferred bool  // has a retry delay; see Message.NotBefore
	Priority uint8 // effective priority level in the queue
}

// ReadKept returns the live and dying messages of a queue with sequences between from and to
// inclusive, in order. It stops at count messages or the given bytes of bodies, but returns at
// least one message if there is one. next is the sequence at which to continue, or 0 at the end. A
// missing queue yields no messages. Errors are the same as for Read.
func (m *Machine) ReadKept(number, from, to uint64, count, bytes int) (out []Kept, next uint64, err error) {
	var messages []Message
	var states []uint32
	var redeliveryMark uint64
	var levels priorities
	err = m.listAndLoad(number, &messages, func(q *queue) (loads []PendingRead) {
		redeliveryMark, levels = q.redeliveryMark, q.rules.priorities
		messages, states, next, loads = q.messages.ListStored(from, to, count, max(bytes, 1))
		return loads
	})
	if err != nil {
		return nil, from, err
	}
	out = make([]Kept, len(messages))
	for i, msg := range messages {
		state := states[i]
		msg.Redelivered = msg.Redelivered || msg.Sequence <= redeliveryMark
		out[i] = Kept{Message: msg, Dying: state&slotDying != 0, Claimed: state&slotClaimed != 0, Deferred: state&slotDeferred != 0,
			Priority: levels.level(levelCode(state))}
		if out[i].Dying {
			out[i].Reason = Reason(state >> slotReason & 3)
		}
	}
	return out, next, nil
}

// SkipKept skips up to n live and dying messages of a queue, starting at sequence from, without
// reading them. It returns the sequence at which to continue and the number skipped.
func (m *Machine) SkipKept(number, from, n uint64) (next, skipped uint64) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if q := m.state.queues[number]; q != nil {
		return q.messages.SkipStored(from, n)
	}
	return from, 0
}

// eachStored calls yield for each live and dying message, starting at sequence from, until yield
// returns false.
func (m *Queue) eachStored(from uint64, yield func(c *chunk, position int) bool) {
	if from = max(from, 1); from > m.last {
		return
	}
	where, exact := m.find((from - 1) / chunkSlots)
	position := 0
	if exact {
		position = int((from - 1) % chunkSlots)
	}
	for ; where < len(m.chunks); where++ {
		c := m.chunks[where]
		kept := c.occupied()
		for i := kept.from(position); i >= 0; i = kept.from(i + 1) {
			if !yield(c, i) {
				return
			}
		}
		position = 0
	}
}

// ListStored is like List for both live and dying messages up to sequence to, and also returns
// their statuses. next is 0 if no message remains.
func (m *Queue) ListStored(from, to uint64, count, bytes int) (out []Message, states []uint32, next uint64, loads []PendingRead) {
	var cache SlotCache
	m.eachStored(from, func(c *chunk, i int) bool {
		sequence := c.first() + uint64(i)
		if sequence > to {
			return false
		}
		s := &cache.slots(c)[i]
		if len(out) >= count || len(out) > 0 && int(s.body) > bytes {
			next = sequence
			return false
		}
		if s.content == nil {
			loads = append(loads, PendingRead{at: len(out), slot: *s})
		}
		out, states, bytes = append(out, m.message(c, i, s)), append(states, s.state), bytes-int(s.body)
		return true
	})
	return out, states, next, loads
}

// SkipStored skips up to n live and dying messages, starting at sequence from, and returns the
// sequence at which to continue and the number skipped. Its cost is proportional to n/256.
func (m *Queue) SkipStored(from, n uint64) (next, skipped uint64) {
	next = max(from, 1)
	where, exact := m.find((next - 1) / chunkSlots)
	for ; where < len(m.chunks) && skipped < n; where, exact = where+1, false {
		c := m.chunks[where]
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
