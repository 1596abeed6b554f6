package msgstore

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/warrenmq/warren/fsm/store"
)

// CorruptError lists the messages that a read has left out because they are corrupt. It wraps a
// *store.Damage. It is public as fsm.CorruptError.
type CorruptError struct {
	Queue     uint64
	Sequences []uint64 // ascending, and not empty
	cause     *store.Damage
}

func (e *CorruptError) Error() string {
	return fmt.Sprintf("read message %d of queue %d: %v", e.Sequences[0], e.Queue, e.cause)
}

func (e *CorruptError) Unwrap() error { return e.cause }

type messageKey struct{ queue, sequence uint64 }

// noteCorrupt records a corrupt message. With snapshot, a new one also makes a snapshot due: that
// rewrites a content that is in memory, and lets a restart do without a corrupt log entry.
func (f *Files) noteCorrupt(m messageKey, cause *store.Damage, snapshot bool) {
	c := &f.corruptions
	c.mu.Lock()
	defer c.mu.Unlock()
	c.add(report{cause, m})
	if c.messages[m.queue].has(m.sequence) {
		return
	}
	if c.messages == nil {
		c.messages = map[uint64]*SequenceSet{}
	}
	if c.messages[m.queue] == nil {
		c.messages[m.queue] = new(SequenceSet)
	}
	c.messages[m.queue].Add(m.sequence)
	if snapshot {
		f.needsSnapshot.Store(true)
		f.compactionPending.Store(true) // in case the log is idle, or a snapshot is being written
	}
}

// IsCorrupt reports whether a message was found corrupt. f may be nil.
func (f *Files) IsCorrupt(queue, sequence uint64) bool {
	if f == nil {
		return false
	}
	f.corruptions.mu.Lock()
	defer f.corruptions.mu.Unlock()
	return f.corruptions.messages[queue].has(sequence)
}

// ForgetRemoved forgets the corruption of the messages that have left their queues or are readable
// again. find returns nil for a deleted queue. The queues must not change meanwhile.
func (f *Files) ForgetRemoved(find func(queue uint64) *Queue) {
	c := &f.corruptions
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.messages, func(number uint64, set *SequenceSet) bool {
		q := find(number)
		if q != nil {
			set.keepStored(q)
		}
		return q == nil || set.Len() == 0
	})
	c.list = slices.DeleteFunc(c.list, func(r report) bool {
		return !c.missing && r.message != (messageKey{}) && !c.messages[r.message.queue].has(r.message.sequence)
	})
}

// CorruptMessages calls yield for up to limit corrupt messages, in order of queue and sequence, and
// returns the number of all. yield must not call f.
func (f *Files) CorruptMessages(limit int, yield func(queue, sequence uint64)) (total int) {
	c := &f.corruptions
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, queue := range slices.Sorted(maps.Keys(c.messages)) {
		if total < limit {
			for _, sequence := range c.messages[queue].first(limit - total) {
				yield(queue, sequence)
			}
		}
		total += c.messages[queue].Len()
	}
	return total
}

// ListOnDisk lists up to count messages for Files.Verify, including trashed ones, starting at sequence
// number from. next is 0 if no message remains.
func (q *Queue) ListOnDisk(from uint64, count int) (out []Message, next uint64, loads []PendingRead) {
	if q.trash != nil { // list from one index, up to the next message of the other
		own, hasOwn := q.NextStored(from)
		trashed, hasTrashed := q.trash.NextStored(from)
		if next = trashed; hasTrashed && (!hasOwn || trashed < own) {
			q, next = q.trash, own
		}
	}
	var cache SlotCache
	bytes := 0
	q.eachStored(from, func(c *chunk, i int) bool {
		sequence, s := c.first()+uint64(i), &cache.slots(c)[i]
		if next != 0 && sequence > next {
			return false
		}
		count--
		if count < 0 || bytes >= streamBufferBytes {
			next = sequence
			return false
		}
		if s.file != 0 || !s.inMemory() {
			loads = append(loads, PendingRead{at: len(out), slot: *s})
			out, bytes = append(out, s.message(sequence)), bytes+int(s.length)
		}
		return true
	})
	return out, next, loads
}

// Verify reads the result of ListOnDisk from disk, even what is also in memory, and records which
// messages are corrupt and which are not. It returns only other errors, as Load does.
func (f *Files) Verify(queue uint64, out []Message, loads []PendingRead) error {
	onDisk := slices.Clone(loads)
	for i := range onDisk {
		if s := &onDisk[i].slot; s.file != 0 {
			s.content = nil
		}
	}
	failed := load(f.dir, queue, out, onDisk) != nil
	for i := range out {
		var err error
		if failed {
			err = load(f.dir, queue, out, onDisk[i:i+1])
		}
		m := messageKey{queue, out[i].Sequence}
		if cause, corrupt := errors.AsType[*store.Damage](err); corrupt {
			f.noteCorrupt(m, cause, loads[i].slot.content != nil)
		} else if err != nil {
			return err
		} else {
			f.corruptions.noteIntact(m)
		}
	}
	return nil
}

func (c *corruptions) noteIntact(m messageKey) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if set := c.messages[m.queue]; set != nil {
		set.Remove(m.sequence)
	}
}

// recoverable returns the corrupt messages of a queue whose contents are still in memory.
func (f *Files) recoverable(v *QueueView) (set SequenceSet) {
	f.corruptions.mu.Lock()
	defer f.corruptions.mu.Unlock()
	known := f.corruptions.messages[v.number]
	if known == nil {
		return set
	}
	for _, c := range v.chunks {
		corrupt := known.chunks[c.index].and(c.occupied())
		for i := corrupt.from(0); i >= 0 && c.cached > 0; i = corrupt.from(i + 1) {
			if c.slots[i].inMemory() {
				set.Add(c.first() + uint64(i))
			}
		}
	}
	return set
}
