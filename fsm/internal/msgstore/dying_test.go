package msgstore

import "testing"

func TestDyingBacklogStaysPacked(t *testing.T) {
	const messages = 100 * chunkSlots
	var q Queue
	for i := range int64(messages) {
		q.setLocation(location{sequence: q.Append(&Content{}, 0), offset: i * 50, length: 50, file: 1}, nil)
	}
	for where := range q.chunks {
		q.pack(where)
	}
	before := q.MemoryUsage().Index
	for i := range uint64(messages) {
		q.MarkDying(i+1, 2)
	}
	if after := q.MemoryUsage().Index; after > before*5/4 {
		t.Errorf("the index grew from %d to %d bytes", before, after)
	}
	if reason, ok := q.DeathReason(messages); !ok || reason != 2 {
		t.Errorf("the last message has the reason %d, %v", reason, ok)
	}
}
