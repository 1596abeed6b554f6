package msgstore

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/warrenmq/warren/fsm/store"
)

// queueBuilder rebuilds a queue's index during a restore. Records arrive file by file and in
// sequence order, except for those that compaction copied.
type queueBuilder struct {
	queue    *store.Queue
	messages *Queue
	at       uint64 // the most recently added sequence
	paging   restorePager
	lost     bool // corruption has caused messages to be left out
}

func (r *Restored) newQueueBuilder(q *store.Queue) *queueBuilder {
	b := &queueBuilder{queue: q, messages: &Queue{last: q.Last}}
	if r.Files != nil {
		b.paging.pager = r.Files.pager
	}
	return b
}

// add adds a message to the queue being rebuilt. Its content is either in the given file or in c.
// If the message belongs to a different chunk than the previous one, add packs the previous chunk.
func (b *queueBuilder) add(e *store.Entry, file uint32, c *Content) error {
	if e.Sequence == 0 || e.Sequence > b.queue.Last {
		return fmt.Errorf("%w: message %d is outside the queue, whose last sequence is %d",
			store.ErrManifest, e.Sequence, b.queue.Last)
	}
	s := slot{content: c, hash: e.Hash, body: e.Body}
	s.moveTo(locationOf(*e, 0, file))
	var notBefore int64
	if i, ok := slices.BinarySearchFunc(b.queue.Changes, e.Sequence, bySequence); ok {
		s.state = b.queue.Changes[i].State &^ slotFixed
		notBefore = b.queue.Changes[i].Time
	}
	s.state |= fixedState(e.Priority, e.Transient)
	if b.at > 0 && (b.at-1)/chunkSlots != (e.Sequence-1)/chunkSlots {
		b.messages.packAt(b.at)
		b.paging.maybePageOut(b.messages)
	}
	b.at = e.Sequence
	if !b.messages.restore(e.Sequence, s, e.Came, e.Expires) {
		return fmt.Errorf("%w: duplicate message %d", store.ErrManifest, e.Sequence)
	}
	if notBefore != 0 {
		b.messages.Postpone(e.Sequence, notBefore)
	}
	return nil
}

func bySequence(d store.Change, sequence uint64) int { return cmp.Compare(d.Sequence, sequence) }

// restore adds a message at any sequence up to q.last. It returns false if the sequence is already
// occupied.
func (q *Queue) restore(sequence uint64, s slot, arrived, expires int64) bool {
	where, ok := q.find((sequence - 1) / chunkSlots)
	if !ok {
		q.insert(where, (sequence-1)/chunkSlots)
	}
	c := q.writable(where)
	if c.contains(int(sequence - c.first())) {
		return false
	}
	q.place(c, sequence, s, arrived, expires)
	return true
}

// finishQueue adds a rebuilt queue to the result and verifies its totals against the manifest.
func (r *Restored) finishQueue(b *queueBuilder) error {
	q, m := b.queue, b.messages
	if b.at > 0 {
		m.packAt(b.at)
	}
	b.paging.pageOut(m)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.Queues[q.Number] = m
	if b.lost || m.count+m.dying.count == q.Count && m.bytes+m.dying.bytes == q.Bytes && m.sum == q.Sum {
		return nil
	}
	return fmt.Errorf("%w: restored %d messages of %d bytes with sum %x, but the manifest has %d, %d, %x", store.ErrManifest,
		m.count+m.dying.count, m.bytes+m.dying.bytes, m.sum, q.Count, q.Bytes, q.Sum)
}
