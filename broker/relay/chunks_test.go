package relay

import (
	"bytes"
	"io"
	"net"
	"testing"
	"testing/iotest"

	"github.com/warrenmq/warren/protocol/native"
)

type readerConn struct {
	net.Conn
	io.Reader
}

func (c readerConn) Read(b []byte) (int, error) { return c.Reader.Read(b) }

// FuzzChunks cuts a stream of chunks short. The leader must read a prefix of the client's bytes, and
// blame the relay unless it has read the whole stream.
func FuzzChunks(f *testing.F) {
	f.Add([]byte("hello"), uint16(0))
	f.Add([]byte("hello"), uint16(1))
	f.Add([]byte("hello"), uint16(4))
	f.Add(make([]byte, 2*chunkBytes+1), uint16(0))
	f.Fuzz(func(t *testing.T, sent []byte, missing uint16) {
		var stream bytes.Buffer
		copyChunks(&stream, bytes.NewReader(sent))
		stream.Truncate(max(stream.Len()-int(missing), 0))
		c := &chunkedConn{clientConn: &clientConn{Conn: readerConn{Reader: iotest.OneByteReader(&stream)}}}
		got, _ := io.ReadAll(c)
		if !bytes.HasPrefix(sent, got) || missing <= chunkHeader && len(got) < len(sent) {
			t.Errorf("read %x, want %x", got, sent)
		}
		if c.RelayFailed() != (missing > 0) {
			t.Errorf("RelayFailed() = %v with %d bytes missing", c.RelayFailed(), missing)
		}
	})
}

// FuzzReadHello checks that no byte of a client is lost, and that only a hello names an address.
func FuzzReadHello(f *testing.F) {
	f.Add(native.Append(nil, &native.RelayHello{Unreachable: "leader:5690"}))
	f.Add(native.Append(native.Append(nil, &native.Hello{}), &native.ChannelOpen{}))
	f.Add([]byte("AMQP\x00\x00\x09\x01"))
	f.Fuzz(func(t *testing.T, sent []byte) {
		rest := bytes.NewBuffer(sent)
		read, hello := readHello(rest)
		if len(read) > native.HeaderBytes+native.MinFrameMax || !bytes.Equal(append(read, rest.Bytes()...), sent) {
			t.Errorf("read %x and left %x of %x", read, rest.Bytes(), sent)
		}
		if !bytes.Contains(read, []byte(hello.Unreachable)) {
			t.Errorf("found the address %q in %x", hello.Unreachable, read)
		}
	})
}
