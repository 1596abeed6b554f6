package fsm

import (
	"fmt"

	"github.com/warrenmq/warren/fsm/store"
)

// Limits of a single read from a message file, in bytes.
const (
	maxReadBytes = 4 << 20  // total size of the read
	maxReadGap   = 64 << 10 // largest gap between two records that is read instead of skipped
)

// PendingRead identifies a listed message whose content must still be read with Files.Load.
type PendingRead struct {
	at   int // index in the listed messages
	slot slot
}

// List appends live messages to into, starting at sequence from, and returns the sequence at which
// to continue. It stops at count messages or the given bytes of bodies, but lists at least one
// message. Messages whose content is only in a file are also returned in loads.
func (m *Queue) List(from uint64, count, bytes int, into []Message) (out []Message, next uint64, loads []PendingRead) {
	return m.listBy(m.Next, from, count, bytes, into)
}

// listBy is like List, but uses find to select the next sequence.
func (m *Queue) listBy(find func(from uint64) (uint64, bool), from uint64, count, bytes int, into []Message) (out []Message, next uint64, loads []PendingRead) {
	out, next = into, max(from, 1)
	var cache SlotCache
	for sequence, ok := find(next); ok && count > 0 && bytes > 0; sequence, ok = find(next) {
		where, position, _ := m.at(sequence)
		c := m.chunks[where]
		s := &cache.slots(c)[position]
		if len(out) > len(into) && int(s.body) > bytes {
			break
		}
		msg := m.message(c, position, s)
		if s.content == nil {
			loads = append(loads, PendingRead{at: len(out), slot: *s})
		}
		out = append(out, msg)
		next, count, bytes = sequence+1, count-1, bytes-int(s.body)
	}
	return out, next, loads
}

// message builds the Message for a slot. The content fields are set only if the content is in
// memory.
func (m *Queue) message(c *chunk, position int, s *slot) Message {
	msg := Message{Sequence: c.first() + uint64(position), DeliveryCount: s.deliveries(), Redelivered: s.deliveries() > 0, Claimed: s.state&slotClaimed != 0,
		Expires: m.expiry(c, position), NotBefore: c.notBefore(position)}
	if s.content != nil {
		s.content.copyTo(&msg)
	}
	return msg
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
					&store.Damage{File: dir.Path(queue, l.slot.file), Offset: at, Queue: queue, What: "record belongs to a different message"})
			}
			contentOf(&r).copyTo(msg)
		}
		loads = loads[n:]
	}
	return nil
}
