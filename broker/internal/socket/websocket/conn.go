package websocket

import (
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/coder/websocket"

	"github.com/warrenmq/warren/broker/internal/socket/netio"
)

const (
	readBytes    = 16 << 10              // of a message that are read at a time
	messageBytes = 32 << 10              // in a frame that is sent; client libraries limit their size
	maxPongs     = 16                    // that wait for the socket; older ones are dropped
	closeTimeout = 50 * time.Millisecond // for a close frame to fit in the socket's buffer
	maxSilence   = 45 * time.Second      // before a heartbeat; common proxies disconnect after 60 s
)

// The first bytes of control frames. The payload's length and the payload follow.
const (
	closeFrame = 0x88
	pongFrame  = 0x8a
)

var errText = errors.New("received a WebSocket text message; send binary messages")

// socket is a connection that writes nothing after the server's close frame or a failed write.
type socket struct {
	net.Conn
	closing atomic.Bool
	failure atomic.Pointer[error] // set if a frame may be incomplete
}

func (s *socket) Write(b []byte) (int, error) {
	if failure := s.failure.Load(); failure != nil {
		return 0, *failure
	}
	n, err := 0, net.ErrClosed
	if !s.closing.Load() {
		n, err = s.Conn.Write(b)
	}
	if err != nil {
		s.failure.Store(new(err))
	}
	return n, err
}

// conn implements net.Conn and netio.HalfCloser.
type conn struct {
	socket   socket
	peer     net.Addr
	messages *websocket.Conn
	framer   *framer // nil unless the output has marks; guarded by writing

	in, feed     net.Conn // the ends of the pipe from receive to Read
	readErr      error    // set before feed is closed
	endHandshake sync.Once

	silence    *time.Ticker  // restarted by each Write
	pongs      chan []byte   // closed when receive has returned
	writing    chan struct{} // capacity 1; full while a frame is being written
	closeSent  chan struct{} // closed when the close frame has been written or given up
	goroutines sync.WaitGroup

	mu            sync.Mutex // guards the fields below and the socket's write deadline
	writeDeadline time.Time
	writers       int // calls of Write in progress
}

func newConn(c net.Conn) *conn {
	in, feed := net.Pipe()
	return &conn{socket: socket{Conn: c}, in: in, feed: feed, pongs: make(chan []byte, maxPongs),
		writing: make(chan struct{}, 1), closeSent: make(chan struct{})}
}

func (c *conn) start(heartbeats bool) {
	c.messages.SetReadLimit(-1) // messages are streamed
	_ = c.socket.SetWriteDeadline(time.Time{})
	c.silence = time.NewTicker(maxSilence)
	c.goroutines.Go(func() { c.sendPongs(heartbeats) })
	c.goroutines.Go(func() {
		c.readErr = c.receive()
		if errors.Is(c.readErr, io.EOF) || websocket.CloseStatus(c.readErr) != -1 {
			c.readErr = io.EOF
		}
		_ = c.messages.CloseNow()
		_ = c.feed.Close()
		close(c.pongs)
	})
}

// receive copies messages to the pipe until the connection ends.
func (c *conn) receive() error {
	buffer := make([]byte, readBytes)
	for {
		kind, message, err := c.messages.Reader(context.Background())
		if err != nil {
			return err
		}
		if kind != websocket.MessageBinary && c.framer == nil {
			c.sendClose(websocket.StatusUnsupportedData, errText.Error())
			return errText
		}
		for err == nil {
			// io.Copy would pass on the bytes that come with an error, which are still masked.
			var n int
			if n, err = message.Read(buffer); err == nil {
				_, err = c.feed.Write(buffer[:n])
			}
		}
		if err != io.EOF {
			return err
		}
	}
}

func (c *conn) Read(b []byte) (int, error) {
	n, err := c.in.Read(b)
	switch err {
	case io.EOF:
		err = c.readErr
	case io.ErrClosedPipe:
		err = net.ErrClosed
	}
	return n, err
}

func (c *conn) Write(b []byte) (n int, err error) {
	c.updateWrites(func() { c.writers++ })
	defer c.updateWrites(func() { c.writers-- })
	c.writing <- struct{}{}
	defer func() { <-c.writing }()
	c.silence.Reset(maxSilence)
	var frames []byte
	for message := range slices.Chunk(b, messageBytes) {
		if c.framer != nil {
			frames = c.framer.appendFrames(slices.Grow(frames[:0], len(message)+markBytes), message)
			_, err = c.socket.Write(frames)
		} else {
			err = c.messages.Write(context.Background(), websocket.MessageBinary, message)
		}
		if err != nil {
			return n, err
		}
		n += len(message)
	}
	return n, nil
}

// updateWrites calls change under mu. It applies the write deadline to the socket only during a
// Write, because an earlier Write's deadline must not fail a pong.
func (c *conn) updateWrites(change func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	change()
	switch {
	case c.socket.closing.Load():
	case c.writers > 0:
		_ = c.socket.SetWriteDeadline(c.writeDeadline)
	default:
		_ = c.socket.SetWriteDeadline(time.Time{})
	}
}

// queuePong is called by receive for each ping. RFC 6455 allows answering only the latest one.
func (c *conn) queuePong(_ context.Context, payload []byte) (libraryAnswers bool) {
	if len(c.pongs) == maxPongs {
		select {
		case <-c.pongs:
		default:
		}
	}
	c.pongs <- append([]byte{pongFrame, byte(len(payload))}, payload...)
	return false
}

// sendPongs answers pings, and sends unsolicited pongs as heartbeats (RFC 6455, section 5.5.3). A
// ping would disconnect Paho for Python, whose answer is not masked.
func (c *conn) sendPongs(heartbeats bool) {
	var due <-chan time.Time
	if heartbeats {
		due = c.silence.C
	}
	for {
		frame := []byte{pongFrame, 0}
		select {
		case <-due:
		case frame = <-c.pongs:
			if frame == nil {
				return
			}
		}
		c.writing <- struct{}{}
		_, _ = c.socket.Write(frame) // the next Write reports a failure
		<-c.writing
	}
}

// sendClose ends the output. It sends a close frame unless another frame is incomplete.
func (c *conn) sendClose(status websocket.StatusCode, reason string) {
	c.mu.Lock()
	repeated := c.socket.closing.Swap(true)
	c.mu.Unlock()
	if repeated {
		<-c.closeSent
		return
	}
	defer close(c.closeSent)
	// An expired deadline ends a blocked write, so that its lock is free at once.
	_ = c.socket.SetWriteDeadline(time.Unix(1, 0))
	c.writing <- struct{}{}
	defer func() { <-c.writing }()
	if c.socket.failure.Load() == nil {
		_ = c.socket.SetWriteDeadline(time.Now().Add(closeTimeout))
		frame := []byte{closeFrame, byte(2 + len(reason)), byte(status >> 8), byte(status)}
		_, _ = c.socket.Conn.Write(append(frame, reason...))
	}
}

// CloseWrite sends a close frame. Read returns io.EOF once the client has answered it.
func (c *conn) CloseWrite() error {
	c.sendClose(websocket.StatusNormalClosure, "")
	return nil
}

// Close sends a close frame and closes the socket without waiting for the answer. It takes at most
// closeTimeout, and only if the socket's buffer is full although no write is blocked.
func (c *conn) Close() error {
	_ = c.CloseWrite()
	_ = c.in.Close()
	_ = c.socket.Close()
	c.goroutines.Wait()
	return nil
}

func (c *conn) SetDeadline(t time.Time) error {
	return errors.Join(c.SetReadDeadline(t), c.SetWriteDeadline(t))
}

func (c *conn) SetReadDeadline(t time.Time) error {
	c.endHandshake.Do(func() { _ = c.socket.SetReadDeadline(time.Time{}) })
	_ = c.in.SetReadDeadline(t) // fails once the connection has ended; Read reports why
	return nil
}

func (c *conn) SetWriteDeadline(t time.Time) error {
	c.updateWrites(func() { c.writeDeadline = t })
	return nil
}

func (c *conn) LocalAddr() net.Addr     { return c.socket.LocalAddr() }
func (c *conn) RemoteAddr() net.Addr    { return c.peer }
func (c *conn) TLSInfo() *netio.TLSInfo { return netio.TLSOf(c.socket.Conn) }
