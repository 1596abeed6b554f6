package msgstore

import "testing"

// Messages that are consumed long before their TTL must not accumulate in the expiry heap.
func TestExpiryHeapIsBounded(t *testing.T) {
	var m Queue
	const day = 24 * 60 * 60 * 1000
	for now := range int64(200_000) {
		m.Append(new(Content), now+day-now%chunkSlots*1000) // each message expires before the previous one
		if now >= 10 {
			m.Remove(uint64(now) - 9)
		}
	}
	if limit := 2*len(m.chunks) + expiryHeapSlack; len(m.expiring) > limit {
		t.Errorf("%d live messages have %d heap elements, want at most %d", m.count, len(m.expiring), limit)
	}
	if got := m.ListExpired(1<<60, 100); len(got) != int(m.count) {
		t.Errorf("found %d expired messages, want %d", len(got), m.count)
	}
}
