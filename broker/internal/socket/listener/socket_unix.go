//go:build unix

package listener

import (
	"errors"
	"net"
	"syscall"
)

// writeWithoutWaiting writes as much of b as fits in the socket's buffer, whatever its deadline.
func writeWithoutWaiting(c net.Conn, b []byte) (n int, err error) {
	socket, ok := c.(syscall.Conn)
	if !ok {
		return 0, errors.ErrUnsupported
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return 0, err
	}
	closed := raw.Control(func(fd uintptr) { n, err = syscall.Write(int(fd), b) })
	return max(n, 0), errors.Join(closed, err)
}
