package fsm

import "testing"

// Messages that are consumed long before their TTL must not accumulate in the expiry heap.
func TestWhatIsConsumedBeforeItExpiresLeavesNothing(t *testing.T) {
	var m messages
	const day = 24 * 60 * 60 * 1000
	for now := range int64(200_000) {
		m.append(new(content), now+day-now%chunkSlots*1000) // each expires before its predecessor
		if now >= 10 {
			m.remove(uint64(now) - 9)
		}
	}
	if most := 2*len(m.chunks) + spareDues; len(m.expiring) > most {
		t.Errorf("%d live messages have %d heap elements, want at most %d", m.count, len(m.expiring), most)
	}
	if got := m.expired(1<<60, 100); len(got) != int(m.count) {
		t.Errorf("found %d expired messages, want %d", len(got), m.count)
	}
}
