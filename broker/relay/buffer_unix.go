//go:build unix

package relay

import (
	"io"
	"net"
	"syscall"
)

// readerOf reads from a socket as its Read does, but has the large buffer only while something is there to be read. It is nil for
// connections that are no sockets.
func (b *buffer) readerOf(from net.Conn) func() (int, error) {
	socket, ok := from.(syscall.Conn)
	if !ok {
		return nil
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return nil
	}
	var n int
	var failed error
	try := func(fd uintptr) (done bool) {
		b.grow()
		for {
			n, failed = syscall.Read(int(fd), b.busy[b.held:])
			if failed != syscall.EINTR {
				break
			}
		}
		if failed == syscall.EAGAIN { // called again when something has come
			b.shrink()
			return false
		}
		return true
	}
	return func() (int, error) {
		switch err := raw.Read(try); {
		case err != nil:
			return 0, err
		case failed != nil:
			return 0, failed
		case n == 0:
			return 0, io.EOF
		}
		return n, nil
	}
}
