package netio

import (
	"io"
	"net"
	"time"
)

// HalfCloser is a connection whose sending side can be shut down separately.
type HalfCloser interface{ CloseWrite() error }

// CloseWrite shuts down the sending side of c, or closes c if it does not support half-close.
func CloseWrite(c net.Conn) error {
	if half, ok := c.(HalfCloser); ok {
		return half.CloseWrite()
	}
	return c.Close()
}

// Linger shuts down the sending side of c and discards input until the peer closes its side or the
// timeout expires. Closing with unread input would send a TCP reset, which can destroy the last
// bytes written.
func Linger(c net.Conn, timeout time.Duration) {
	_ = CloseWrite(c)
	_ = c.SetReadDeadline(time.Now().Add(timeout))
	_, _ = io.Copy(io.Discard, c)
}
