package mqttsession

import "testing"

// Each new session fills its queue, and then gets no further message.
func TestQoS0SharesHaveABoundedTotal(t *testing.T) {
	const limit = 1 << 20
	for connected, bound := range map[bool]uint64{false: 2 * limit, true: 4 * limit} {
		var total uint64
		for queues := 1; queues <= 100_000; queues++ {
			total += QoS0Share(limit, total, total+1, queues, connected)
		}
		if total > bound {
			t.Errorf("connected %t: the queues hold %d, want at most %d", connected, total, bound)
		}
		if share := QoS0Share(limit, total, total+1, 100_001, true); !connected && share < limit/8 {
			t.Errorf("offline sessions leave %d for a connected client, want at least %d", share, limit/8)
		}
	}
}
