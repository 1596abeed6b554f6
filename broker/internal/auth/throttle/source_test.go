package throttle

import (
	"net/netip"
	"testing"
)

// peerGroups holds one source per row.
var peerGroups = [][]string{
	{"127.0.0.1:1", "127.0.0.1:2", "127.0.0.1", "127.0.0.1:5555 (proxy)", "[::ffff:127.0.0.1]:3"},
	{"192.0.2.1:1", "::ffff:192.0.2.1", " 192.0.2.1 (proxy)"},
	{"192.0.2.2:1"},
	{"[2001:db8::1]:1", "[2001:DB8::ffff:0:0:2]:2 (proxy)", "2001:db8::3", "[2001:db8::4]"},
	{"[2001:db8:0:1::1]:1"},
	{"[fe80::1%eth0]:1", "[fe80::2]:1"},
	{"host.example:1", "HOST.example:2 (proxy)", "host.example"},
	{"pipe"},
	{""},
}

func TestSources(t *testing.T) {
	for i, group := range peerGroups {
		for _, peer := range group {
			for j, other := range peerGroups {
				if same := sourceOf(peer) == sourceOf(other[0]); same != (i == j) {
					t.Errorf("%q and %q: same source is %v", peer, other[0], same)
				}
			}
		}
	}
}

func FuzzSource(f *testing.F) {
	for _, group := range peerGroups {
		for _, peer := range group {
			f.Add(peer)
		}
	}
	f.Fuzz(func(t *testing.T, peer string) {
		s := sourceOf(peer)
		if !s.addr.IsValid() {
			return
		}
		if again := sourceOf(netip.AddrPortFrom(s.addr, 9).String()); again != s {
			t.Fatalf("%q is source %v, but %v on another port", peer, s, again)
		}
	})
}
