//go:build !unix

package relay

import "net"

// socketReader returns nil, which selects plainReader: overlapped sockets have no non-blocking
// read.
func (*buffer) socketReader(net.Conn) func() (int, error) { return nil }
