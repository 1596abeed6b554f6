package relay

import (
	"encoding/binary"
	"errors"
	"io"
	"os"
	"sync/atomic"
)

// On a stream of kind streamNativeChunks, the client's bytes travel in chunks, each preceded by its
// length in two bytes. An empty chunk says that the client has closed its connection. The leader can
// thus tell the crash of a worker from the stop or crash of its relay.
const (
	chunkHeader = 2
	chunkBytes  = 32 << 10
)

// copyChunks copies until either connection fails.
func copyChunks(upstream io.Writer, client io.Reader) {
	b := make([]byte, chunkHeader+chunkBytes)
	for {
		n, err := client.Read(b[chunkHeader:])
		if n > 0 {
			binary.BigEndian.PutUint16(b, uint16(n))
			if _, err := upstream.Write(b[:chunkHeader+n]); err != nil {
				return
			}
		}
		if err != nil {
			_, _ = upstream.Write(make([]byte, chunkHeader))
			return
		}
	}
}

// chunkedConn is the leader's end of a stream with chunks.
type chunkedConn struct {
	*clientConn

	// Only Read uses these fields.
	header [chunkHeader]byte
	filled int // bytes of header
	left   int // bytes of the current chunk

	clientClosed, closed, failed atomic.Bool
}

func (c *chunkedConn) Read(b []byte) (int, error) {
	for c.left == 0 {
		if c.clientClosed.Load() {
			return 0, io.EOF
		}
		n, err := c.clientConn.Read(c.header[c.filled:])
		c.filled += n
		if c.filled == chunkHeader {
			c.filled, c.left = 0, int(binary.BigEndian.Uint16(c.header[:]))
			c.clientClosed.Store(c.left == 0)
		} else if err != nil {
			return 0, c.note(err)
		}
	}
	n, err := c.clientConn.Read(b[:min(len(b), c.left)])
	c.left -= n
	return n, c.note(err)
}

func (c *chunkedConn) Write(b []byte) (int, error) {
	n, err := c.clientConn.Write(b)
	return n, c.note(err)
}

func (c *chunkedConn) Close() error {
	c.closed.Store(true)
	return c.clientConn.Close()
}

// note records an error that this node has not caused, and returns err.
func (c *chunkedConn) note(err error) error {
	if err != nil && !c.closed.Load() && !errors.Is(err, os.ErrDeadlineExceeded) {
		c.failed.Store(true)
	}
	return err
}

// RelayFailed reports whether the stream has broken although the client has not closed its connection.
func (c *chunkedConn) RelayFailed() bool { return c.failed.Load() && !c.clientClosed.Load() }
