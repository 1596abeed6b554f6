package fairshare

import "testing"

func TestMemoryIsLeftForOtherQueuesAndVhosts(t *testing.T) {
	const limit = 16 << 20
	m := &Memory{Limit: limit}
	var shares []*Share
	fill := func(vhost string) (bytes int) {
		s := m.NewShare(vhost)
		for shares = append(shares, &s); s.Resize(bytes); {
			bytes += 100
		}
		return bytes
	}
	if first, second := fill("a"), fill("a"); first < limit*7/10 || second < limit/10 {
		t.Errorf("two queues of one vhost got %d and %d bytes of %d", first, second, limit)
	}
	if third := fill("a"); third < freeBytes {
		t.Errorf("a third queue got %d bytes, want at least %d", third, freeBytes)
	}
	if other := fill("b"); other < limit/20 || m.Used() > limit {
		t.Errorf("another vhost got %d bytes, and %d of %d are used", other, m.Used(), limit)
	}
	for _, s := range shares {
		s.Resize(0)
	}
	if m.Used() != 0 || len(m.byVhost) != 0 {
		t.Errorf("released shares keep %d bytes of %d vhosts", m.Used(), len(m.byVhost))
	}
}
