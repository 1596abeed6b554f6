package listener

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"

	"github.com/pires/go-proxyproto"

	"github.com/warrenmq/warren/broker/internal/socket/netio"
)

// The signatures and sizes of PROXY headers. Sizes are in bytes.
const (
	proxyV1Signature = "PROXY "
	proxyV2Signature = "\r\n\r\n\x00\r\nQUIT\n"
	maxProxyV1       = 107
	proxyV2Fixed     = 16 // the signature, command, address family and length
	maxProxyV2Rest   = 4096
)

// proxyV2Unspecified is the command PROXY without an address family, the equivalent of UNKNOWN in
// version 1. The specification allows it, but the parser does not.
const proxyV2Unspecified = proxyV2Signature + "\x21\x00"

// findProxy returns the address of peer and reports whether one of the prefixes contains it.
func findProxy(proxies []netip.Prefix, peer net.Addr) (netip.AddrPort, bool) {
	if len(proxies) == 0 {
		return netip.AddrPort{}, false
	}
	at, err := netip.ParseAddrPort(peer.String())
	ip := at.Addr().Unmap().WithZone("")
	listed := slices.ContainsFunc(proxies, func(p netip.Prefix) bool { return p.Contains(ip) })
	return netip.AddrPortFrom(ip, at.Port()), err == nil && listed
}

// readProxyHeader consumes the PROXY header, if there is one. It returns io.EOF after refusing the
// client.
func (c *conn) readProxyHeader() error {
	found, err := hasProxyHeader(&c.ahead)
	if !found {
		return err
	}
	if !c.proxy.IsValid() {
		return c.refuseProxyHeader("its source is not listed in --proxy-protocol-from")
	}
	source, destination, err := parseProxyHeader(&c.ahead)
	switch {
	case errors.Is(err, net.ErrClosed):
		return err
	case err != nil:
		return c.refuseProxyHeader(fmt.Sprintf("it is invalid (%.200v); check the proxy's settings", err))
	case source == nil:
	case netio.IsOwnHost(source.String(), destination.String()) && !c.proxy.Addr().IsLoopback(): // local to another host
		c.endpoints.Store(&endpoints{netio.ProxyAddr(source.AddrPort()), destination})
	default:
		c.endpoints.Store(&endpoints{source, destination})
	}
	if found, err = hasProxyHeader(&c.ahead); found {
		return c.refuseProxyHeader("it follows another one; only the last proxy may send a header")
	}
	return err
}

func (c *conn) refuseProxyHeader(reason string) error {
	l := c.listener
	l.logRefusal(&l.proxyLog, "refused a PROXY protocol header", c.Conn.RemoteAddr(), reason)
	return io.EOF
}

func hasProxyHeader(a *lookahead) (bool, error) {
	if found, err := a.startsWith(proxyV1Signature); found || err != nil {
		return found, err
	}
	return a.startsWith(proxyV2Signature)
}

// parseProxyHeader consumes the header that hasProxyHeader found. The addresses are nil unless the
// header describes a TCP client.
func parseProxyHeader(a *lookahead) (source, destination *net.TCPAddr, err error) {
	n, err := awaitProxyHeader(a)
	if err != nil {
		return nil, nil, err
	}
	text := a.data[:n]
	a.skip(n)
	if bytes.HasPrefix(text, []byte(proxyV2Unspecified)) {
		return nil, nil, nil
	}
	h, err := proxyproto.Read(bufio.NewReaderSize(bytes.NewReader(text), n))
	if err != nil || h.Command.IsLocal() {
		return nil, nil, err
	}
	if source, destination, ok := h.TCPAddrs(); ok {
		return source, destination, nil
	}
	return nil, nil, nil
}

// awaitProxyHeader waits for the whole header and returns its length. The parser rejects a version
// 1 header that arrives in pieces.
func awaitProxyHeader(a *lookahead) (int, error) {
	if a.data[0] == proxyV1Signature[0] {
		for n := 1; n <= maxProxyV1; n++ {
			if err := a.fill(n); err != nil || a.data[n-1] == '\n' {
				return n, err
			}
		}
		return 0, fmt.Errorf("the line is longer than %d bytes", maxProxyV1)
	}
	if err := a.fill(proxyV2Fixed); err != nil {
		return 0, err
	}
	rest := int(binary.BigEndian.Uint16(a.data[proxyV2Fixed-2:]))
	if rest > maxProxyV2Rest {
		return 0, fmt.Errorf("its length is %d bytes, and the limit is %d", rest, maxProxyV2Rest)
	}
	return proxyV2Fixed + rest, a.fill(proxyV2Fixed + rest)
}
