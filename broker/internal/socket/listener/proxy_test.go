package listener

import (
	"bytes"
	"crypto/tls"
	"io"
	"net"
	"net/netip"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/warrenmq/warren/broker/internal/socket/tlsconfig/tlstest"
)

var loopback = []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}

// Headers for a client at 192.0.2.1:1000 that connected to 192.0.2.2:5672.
const (
	v1Header    = "PROXY TCP4 192.0.2.1 192.0.2.2 1000 5672\r\n"
	v2Addresses = "\xc0\x00\x02\x01\xc0\x00\x02\x02\x03\xe8\x16\x28"
	v2Header    = proxyV2Signature + "\x21\x11\x00\x0c" + v2Addresses
)

func TestListedProxyReportsTheClient(t *testing.T) {
	f := listen(t, Port{Proxies: loopback})
	for header, want := range map[string]string{
		v1Header: "192.0.2.1:1000",
		v2Header: "192.0.2.1:1000",
		proxyV2Signature + "\x21\x11\x00\x10" + v2Addresses + "\x04\x00\x01\x00": "192.0.2.1:1000",
		"PROXY TCP6 2001:db8::1 2001:db8::2 1000 5672\r\n":                       "[2001:db8::1]:1000",
		"PROXY TCP4 127.0.0.1 127.0.0.1 1000 5672\r\n":                           "127.0.0.1:1000",
	} {
		c, read, _ := f.send(header + "PUT /")
		if got := c.RemoteAddr().String(); got != want || read != "PUT /" ||
			!strings.HasSuffix(c.LocalAddr().String(), ":5672") {
			t.Errorf("%q: read %q from %s to %s", header, read, got, c.LocalAddr())
		}
	}
}

func TestProxyWithoutClientAddressIsNeverLocal(t *testing.T) {
	f := listen(t, Port{Proxies: loopback})
	for _, header := range []string{"", "PROXY UNKNOWN\r\n", proxyV2Signature + "\x20\x00\x00\x00",
		proxyV2Signature + "\x20\x11\x00\x0c" + v2Addresses, proxyV2Unspecified + "\x00\x00",
		proxyV2Signature + "\x21\x12\x00\x0c" + v2Addresses} {
		c, read, _ := f.send(header + "PROPFIND /")
		got, want := c.RemoteAddr().String(), c.Conn.RemoteAddr().String()+" (proxy)"
		if _, err := netip.ParseAddrPort(got); got != want || err == nil || read != "PROPFIND /" {
			t.Errorf("%q: read %q from %s", header, read, got)
		}
	}
}

func TestLoopbackClientOfRemoteProxyIsNotLocal(t *testing.T) {
	client, server := listen(t, Port{Proxies: loopback}).connect()
	server.proxy = netip.MustParseAddrPort("192.0.2.9:1")
	_, _ = io.WriteString(client, "PROXY TCP4 127.0.0.1 127.0.0.1 1000 5672\r\nx")
	_, err := server.Read(make([]byte, 1))
	if got := server.RemoteAddr().String(); got != "127.0.0.1:1000 (proxy)" || err != nil {
		t.Errorf("got %s, %v", got, err)
	}
}

func TestBadProxyHeadersAreRefused(t *testing.T) {
	others := []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")}
	for _, c := range []struct {
		proxies      []netip.Prefix
		header, want string
	}{
		{nil, v1Header, "not listed"}, {others, v1Header, "not listed"}, {others, v2Header, "not listed"},
		{loopback, v2Header + v1Header, "follows another one"},
		{loopback, "PROXY TCP4 a b 1 2\r\n", "invalid address"},
		{loopback, "PROXY " + strings.Repeat("x", 200), "longer than 107 bytes"},
		{loopback, proxyV2Signature + "\x21\x11\xff\xff", "the limit is 4096"},
		{loopback, v2Header[:18], "invalid"},
	} {
		f := listen(t, Port{Proxies: c.proxies})
		if _, read, _ := f.send(c.header + "x"); read != "" {
			t.Errorf("%q: read %q", c.header, read)
		}
		f.expectLog(c.want)
	}
}

func TestProxyHeaderPrecedesTLS(t *testing.T) {
	ca := tlstest.NewCA(t, "ca")
	secure, _ := newTLS(t, ca, true)
	socket, server := listen(t, Port{TLS: secure, Proxies: loopback}).connect()
	_, _ = io.WriteString(socket, v2Header)
	_, err := greet(tls.Client(socket, ca.Client(ca.Issue(t, "alice"))), server)
	must(t, err)
	if server.RemoteAddr().String() != "192.0.2.1:1000" || server.TLSInfo().User != "alice" {
		t.Errorf("got %s with %+v", server.RemoteAddr(), server.TLSInfo())
	}
}

// FuzzProxyHeader checks that the result does not depend on how the input is split into reads, and
// that the bytes after the header are unchanged.
func FuzzProxyHeader(f *testing.F) {
	for _, seed := range []string{v1Header, v2Header, "PROXY UNKNOWN\r\n", "PROX", proxyV2Unspecified} {
		f.Add([]byte(seed + "AMQP"))
	}
	f.Fuzz(func(t *testing.T, input []byte) {
		parse := func(r io.Reader) (source *net.TCPAddr, rest []byte, err error) {
			a := &lookahead{from: r}
			if found, _ := hasProxyHeader(a); found {
				source, _, err = parseProxyHeader(a)
			}
			rest, _ = io.ReadAll(a)
			return source, rest, err
		}
		source, rest, err := parse(bytes.NewReader(input))
		source2, rest2, err2 := parse(iotest.OneByteReader(bytes.NewReader(input)))
		if source.String() != source2.String() || !bytes.Equal(rest, rest2) ||
			(err == nil) != (err2 == nil) || !bytes.HasSuffix(input, rest) {
			t.Fatalf("got %v %q %v at once, and %v %q %v in pieces", source, rest, err, source2, rest2, err2)
		}
	})
}
