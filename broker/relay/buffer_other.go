//go:build !unix

package relay

import "net"

// socketReader returns nil, so that the buffer falls back to ordinary blocking reads. Windows
// sockets use overlapped I/O, which has no non-blocking read.
func (*buffer) socketReader(net.Conn) func() (int, error) { return nil }
