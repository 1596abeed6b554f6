//go:build !unix

package listener

import (
	"errors"
	"net"
)

// writeWithoutWaiting writes nothing, because Windows sockets have no non-blocking write.
func writeWithoutWaiting(net.Conn, []byte) (int, error) { return 0, errors.ErrUnsupported }
