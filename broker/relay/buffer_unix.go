//go:build unix

package relay

import (
	"io"
	"net"
	"syscall"
)

// socketReader returns a read function that uses non-blocking reads, so that the large buffer is
// not held while waiting for data. It returns nil if from is not a socket.
func (b *buffer) socketReader(from net.Conn) func() (int, error) {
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
			n, failed = syscall.Read(int(fd), b.busy[b.buffered:])
			if failed != syscall.EINTR {
				break
			}
		}
		if failed == syscall.EAGAIN { // no data yet; the runtime calls this function again when the socket is readable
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
