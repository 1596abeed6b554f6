package msgstore

// SkipTo leaves the sequences below next unused. It has no effect if they are assigned already. The
// caller must append a message afterwards, unless the queue is new.
func (q *Queue) SkipTo(next uint64) {
	if next > q.NextSequence() {
		q.last, q.viewed = next-1, nil
	}
}
