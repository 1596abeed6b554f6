package listener

import (
	"net"
	"net/netip"
	"strings"
	"testing"
)

func forwardedBy(peer, lines string) net.Addr {
	proxies := []netip.Prefix{netip.MustParsePrefix("127.0.0.1/32"), netip.MustParsePrefix("10.0.0.0/24")}
	return forwardedClient(proxies, &net.TCPAddr{IP: net.ParseIP(peer), Port: 7}, strings.Split(lines, "\n"))
}

var forwardedClients = map[string]string{
	"192.0.2.1":                        "192.0.2.1:7",
	"192.0.2.9, 192.0.2.1:80,10.0.0.2": "192.0.2.1:7",
	"192.0.2.9\n::ffff:192.0.2.1":      "192.0.2.1:7",
	"2001:db8::1":                      "[2001:db8::1]:7",
	"[fe80::1%eth0]:80":                "[fe80::1]:7",
	"10.0.0.2":                         "10.0.0.2:7",
	"::1":                              "[::1]:7 (proxy)",
	"::ffff:127.0.0.2":                 "127.0.0.2:7 (proxy)",
	"192.0.2.9, unknown":               "127.0.0.1:7 (proxy)",
	"":                                 "127.0.0.1:7 (proxy)",
}

func TestForwardedClient(t *testing.T) {
	for header, want := range forwardedClients {
		if got := forwardedBy("127.0.0.1", header); got.String() != want {
			t.Errorf("%q: got %s, want %s", header, got, want)
		}
	}
}

func FuzzForwardedClient(f *testing.F) {
	for header := range forwardedClients {
		f.Add(header)
	}
	f.Fuzz(func(t *testing.T, header string) {
		if at, _ := netip.ParseAddrPort(forwardedBy("127.0.0.1", header).String()); at.Addr().IsLoopback() {
			t.Errorf("the client is local: %s", at)
		}
		if got := forwardedBy("10.0.0.1", header+", 192.0.2.1"); got.String() != "192.0.2.1:7" {
			t.Errorf("a client behind a proxy forged %s", got)
		}
		if got := forwardedBy("192.0.2.1", header); got != nil {
			t.Errorf("a direct client forged %s", got)
		}
	})
}
