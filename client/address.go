package client

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"

	"github.com/warrenmq/warren/protocol/native"
)

// errNotNative marks an address that does not serve the native protocol, so retrying is useless.
var errNotNative = errors.New("give the native address as HOST:PORT (port 5670 by default)")

// The first four bytes that AMQP and HTTP servers send, interpreted as a native frame type.
const (
	amqpGreeting native.Type = 'A'<<24 | 'M'<<16 | 'Q'<<8 | 'P'
	httpGreeting native.Type = 'H'<<24 | 'T'<<16 | 'T'<<8 | 'P'
)

// dialTCP is the default dialer. A URL that reaches it belongs to another protocol.
func dialTCP(ctx context.Context, addr string) (net.Conn, error) {
	if strings.Contains(addr, "://") {
		return nil, notAnAddress(addr)
	}
	addr = strings.TrimSpace(addr)
	_, port, err := net.SplitHostPort(addr)
	if err == nil {
		_, err = net.DefaultResolver.LookupPort(ctx, "tcp", port)
	}
	if _, malformed := errors.AsType[*net.AddrError](err); malformed {
		return nil, fmt.Errorf("%w; %w", err, errNotNative)
	}
	var d net.Dialer
	return d.DialContext(ctx, "tcp", addr)
}

// connect opens a network connection to addr, with TLS if it is configured.
func (o *options) connect(ctx context.Context, addr string) (net.Conn, error) {
	if hasPassword(addr) { // errors and logs quote the address, whatever the dialer
		return nil, notAnAddress(addr)
	}
	conn, err := o.dial(ctx, addr)
	switch {
	case errors.Is(err, errNotNative):
		return nil, err
	case err != nil:
		if failed, ok := errors.AsType[*net.OpError](err); ok {
			err = failed.Err
		}
		return nil, fmt.Errorf("dial %s: %w", addr, err)
	case o.tls != nil:
		return o.secure(ctx, conn, addr)
	}
	return conn, nil
}

// firstFrameError explains why the first frame from addr, of type t if known, could not be read.
func firstFrameError(addr string, t native.Type, err error) error {
	switch t {
	case amqpGreeting:
		return fmt.Errorf("%s is an AMQP port; %w", addr, errNotNative)
	case httpGreeting:
		return fmt.Errorf("%s is an HTTP port; %w", addr, errNotNative)
	}
	// With TLS 1.3, a node rejects a client certificate after the client's handshake has finished.
	if mismatch := explainTLS(addr, err); mismatch != nil {
		return mismatch
	}
	return fmt.Errorf("%s: waiting for hello: %w; if this port serves another protocol, give the native address", addr, err)
}
