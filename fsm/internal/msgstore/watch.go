package msgstore

// watch holds the messages of a queue whose removal is reported.
type watch struct {
	sequences SequenceSet
	removed   func(sequence uint64)
}

// Watch arranges one call of removed when a message leaves the queue, by any method. A dying message
// has not left yet. The last function given serves all watched messages. It must not use the queue,
// or depend on the order of the calls. Snapshots do not include watches.
func (q *Queue) Watch(sequence uint64, removed func(sequence uint64)) {
	if q.watch == nil {
		q.watch = new(watch)
	}
	q.watch.removed = removed
	q.watch.sequences.Add(sequence)
}

// StopWatching ends all watches without a call.
func (q *Queue) StopWatching() { q.watch = nil }

// HasWatched reports whether any message is watched.
func (q *Queue) HasWatched() bool { return q.watch != nil }

// reportRemoved reports the watched messages among some positions of the chunk with the given index.
// q.watch must not be nil, but may be afterwards.
func (q *Queue) reportRemoved(index uint64, which slotSet) {
	w := q.watch
	which = which.and(w.sequences.chunks[index])
	for i := which.from(0); i >= 0; i = which.from(i + 1) {
		sequence := index*chunkSlots + uint64(i) + 1
		w.sequences.Remove(sequence)
		w.removed(sequence)
	}
	if w.sequences.Len() == 0 {
		q.watch = nil
	}
}
