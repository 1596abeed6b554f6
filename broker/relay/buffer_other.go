//go:build !unix

package relay

import "net"

// readerOf returns nil, which selects plainReader: overlapped sockets have no non-blocking read.
func (*buffer) readerOf(net.Conn) func() (int, error) { return nil }
