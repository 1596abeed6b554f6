package fsm

import (
	"errors"

	"github.com/warrenmq/warren/fsm/store"
)

// readAttempts limits how often a read is retried after compaction removed the message's file.
const readAttempts = 5

// Read appends live messages of a queue to into, in order, starting at sequence from, and returns
// the sequence at which to continue. It stops at count messages or the given bytes of bodies, but
// returns at least one message if there is one. A missing queue yields no messages. A corrupt
// record yields an error that names the file and offset. The BCC header is removed from the
// properties.
func (m *Machine) Read(number, from uint64, count, bytes int, into []Message) (out []Message, next uint64, err error) {
	return m.read(number, from, count, bytes, into, func(q *queue, from uint64) (uint64, bool) { return q.messages.Next(from) })
}

func (m *Machine) read(number, from uint64, count, bytes int, into []Message, find func(*queue, uint64) (uint64, bool)) (out []Message, next uint64, err error) {
	out, next = into, from
	err = m.listAndLoad(number, &out, func(q *queue) (loads []PendingRead) {
		out, next, loads = q.messages.listBy(func(from uint64) (uint64, bool) { return find(q, from) }, from, count, max(bytes, 1), into)
		for i := len(into); i < len(out); i++ {
			out[i].Redelivered = out[i].Redelivered || out[i].Sequence <= q.redeliveryMark
		}
		return loads
	})
	if err != nil {
		return into, from, err
	}
	for i := len(into); i < len(out); i++ {
		out[i].Properties = StripBCC(out[i].Properties)
	}
	return out, next, nil
}

// listAndLoad calls list with the read lock held, then loads the pending contents from files
// without the lock. It retries if compaction removed a file in between. It does not call list if
// the queue does not exist.
func (m *Machine) listAndLoad(number uint64, out *[]Message, list func(*queue) []PendingRead) (err error) {
	for range readAttempts {
		m.mu.RLock()
		q, files := m.state.anyQueue(number), m.files
		if q == nil {
			m.mu.RUnlock()
			return nil
		}
		loads := list(q)
		m.mu.RUnlock()
		if len(loads) == 0 {
			return nil
		}
		if err = load(files.dir, number, *out, loads); err == nil {
			return nil
		}
		var damage *store.Damage
		if errors.As(err, &damage) {
			files.ReportCorruption(damage)
		}
		if !errors.Is(err, store.ErrGone) {
			break
		}
	}
	return err
}

// Get reads one live message. ok is false if the message is not live or the queue does not exist.
func (m *Machine) Get(queue, sequence uint64) (msg Message, ok bool, err error) {
	out, _, err := m.Read(queue, sequence, 1, 1, nil)
	if err != nil || len(out) == 0 || out[0].Sequence != sequence {
		return Message{}, false, err
	}
	return out[0], true, nil
}

// NextSize returns the body size of the first message that ReadLevel would return, or 0 if there is
// none.
func (m *Machine) NextSize(number uint64, code uint8, from uint64) int {
	return m.sizeOf(number, func(q *queue) (uint64, bool) { return q.messages.NextInLevel(code, from) })
}

// NextKeptSize returns the body size of the first message that ReadKept would return, or 0 if there
// is none.
func (m *Machine) NextKeptSize(number, from uint64) int {
	return m.sizeOf(number, func(q *queue) (sequence uint64, ok bool) {
		q.messages.eachStored(from, func(c *chunk, position int) bool {
			sequence, ok = c.first()+uint64(position), true
			return false
		})
		return sequence, ok
	})
}

// NextDyingSize returns the body size of the first message that ReadDying would return, or 0 if
// there is none.
func (m *Machine) NextDyingSize(number, from uint64, without DyingSet) int {
	return m.sizeOf(number, func(q *queue) (uint64, bool) { return q.messages.NextDying(from, without) })
}

// sizeOf returns the body size of the message that find selects in a queue, or 0 if there is none.
func (m *Machine) sizeOf(number uint64, find func(*queue) (uint64, bool)) int {
	m.mu.RLock()
	defer m.mu.RUnlock()
	q := m.state.anyQueue(number)
	if q == nil {
		return 0
	}
	sequence, ok := find(q)
	if !ok {
		return 0
	}
	where, position, _ := q.messages.slotOf(sequence)
	c := q.messages.chunks[where]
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
