package amqptest

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"testing"
	"time"

	"github.com/warrenmq/warren/protocol/amqp091"
)

// Patience is the timeout for events that should arrive promptly. It is long enough for a heavily
// loaded machine.
const Patience = time.Minute

// Conn is a frame-level AMQP connection to a broker. Only one goroutine may use it.
type Conn struct {
	T        testing.TB
	FrameMax uint32 // negotiated frame_max; published bodies are split to fit
	// Beats counts the heartbeat frames received.
	Beats int
	// Bytes counts the bytes received.
	Bytes int64

	conn      net.Conn
	reader    *amqp091.Reader
	readAhead []byte                   // bytes read from the socket but not yet passed to reader
	waiting   map[uint16][]*Event      // received events that the test has not asked for yet
	partial   map[uint16]*partialEvent // partly received messages, by channel
}

// Event is a received method and, if the method carries content, its message.
type Event struct {
	Channel    uint16
	Method     amqp091.Method
	Properties amqp091.PropertyBytes
	Body       []byte
	Frames     []int // lengths of the body frames
}

type partialEvent struct {
	*Event
	size   uint64
	header bool
}

// Connect opens a TCP connection without starting the AMQP handshake. The connection is closed when
// the test ends.
func Connect(t testing.TB, address string) *Conn {
	t.Helper()
	conn, err := net.DialTimeout("tcp", address, Patience)
	if err != nil {
		t.Fatalf("connect to the broker: %v", err)
	}
	return On(t, conn)
}

// On wraps an existing network connection, which is closed when the test ends.
func On(t testing.TB, conn net.Conn) *Conn {
	t.Cleanup(func() { _ = conn.Close() })
	c := &Conn{T: t, conn: conn, waiting: map[uint16][]*Event{}, partial: map[uint16]*partialEvent{}}
	c.reader = amqp091.NewReader(countingReader{c}, 0)
	return c
}

// countingReader returns the read-ahead bytes first and counts the bytes read from the socket.
type countingReader struct{ c *Conn }

func (r countingReader) Read(b []byte) (int, error) {
	if len(r.c.readAhead) > 0 {
		n := copy(b, r.c.readAhead)
		r.c.readAhead = r.c.readAhead[n:]
		return n, nil
	}
	n, err := r.c.conn.Read(b)
	r.c.Bytes += int64(n)
	return n, err
}

// Raw writes bytes unchanged. It fails the test if the write times out, and ignores other errors
// such as the broker having closed the connection.
func (c *Conn) Raw(b []byte) {
	c.T.Helper()
	_ = c.conn.SetWriteDeadline(time.Now().Add(Patience))
	if _, err := c.conn.Write(b); errors.Is(err, os.ErrDeadlineExceeded) {
		c.T.Fatal("write timed out: the broker is not reading")
	}
}

// Send writes methods on the given channel without waiting for replies.
func (c *Conn) Send(channel uint16, methods ...amqp091.Method) {
	c.T.Helper()
	var b []byte
	for _, m := range methods {
		b = m.AppendFrame(b, channel)
	}
	c.Raw(b)
}

// next returns the next event on any channel, or io.EOF if the broker closed the socket.
func (c *Conn) next(until time.Time) (*Event, error) {
	for {
		if err := c.wait(until); err != nil {
			return nil, err
		}
		f, err := c.reader.Next()
		if err != nil {
			return nil, normalizeError(err)
		}
		payload, err := c.reader.Payload()
		if err != nil {
			return nil, normalizeError(err)
		}
		if e, err := c.assemble(f, payload); e != nil || err != nil {
			return e, err
		}
	}
}

// wait blocks until data is available or the deadline passes. Once data has arrived, it extends the
// read deadline by Patience, because the frame reader cannot resume after a timeout in the middle
// of a frame.
func (c *Conn) wait(until time.Time) error {
	if c.reader.Buffered() == 0 && len(c.readAhead) == 0 {
		_ = c.conn.SetReadDeadline(until)
		b := make([]byte, 4096)
		n, err := c.conn.Read(b)
		c.Bytes += int64(n)
		if n == 0 {
			return normalizeError(err)
		}
		c.readAhead = b[:n]
	}
	_ = c.conn.SetReadDeadline(time.Now().Add(Patience))
	return nil
}

// normalizeError maps every error except timeouts and protocol errors to io.EOF, since a closed
// socket can surface as several different errors.
func normalizeError(err error) error {
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return err
	}
	if _, ok := errors.AsType[*amqp091.Error](err); ok {
		return err
	}
	return io.EOF
}

// assemble consumes one frame. It returns an event if the frame completes one, and nil otherwise.
func (c *Conn) assemble(f amqp091.Frame, payload []byte) (*Event, error) {
	p := c.partial[f.Channel]
	switch {
	case f.Type == amqp091.FrameHeartbeat:
		c.Beats++
		return nil, nil
	case f.Type == amqp091.FrameMethod && p == nil:
		m, err := amqp091.DecodeMethod(payload)
		if err != nil {
			return nil, err
		}
		e := &Event{Channel: f.Channel, Method: m}
		if m.ID().HasContent() {
			c.partial[f.Channel] = &partialEvent{Event: e}
			return nil, nil
		}
		return e, nil
	case f.Type == amqp091.FrameHeader && p != nil && !p.header && len(payload) >= 14:
		p.header = true
		for _, b := range payload[4:12] {
			p.size = p.size<<8 | uint64(b)
		}
		p.Properties = amqp091.PropertyBytes(payload[12:]).Clone()
		if err := p.Properties.Check(); err != nil {
			return nil, fmt.Errorf("the broker sent an invalid content header: %w", err)
		}
	case f.Type == amqp091.FrameBody && p != nil && p.header:
		if len(payload) == 0 {
			return nil, errors.New("the broker sent an empty body frame")
		}
		p.Body, p.Frames = append(p.Body, payload...), append(p.Frames, len(payload))
	default:
		return nil, fmt.Errorf("the broker sent an unexpected frame of type %d on channel %d", f.Type, f.Channel)
	}
	if uint64(len(p.Body)) < p.size {
		return nil, nil
	}
	delete(c.partial, f.Channel)
	if uint64(len(p.Body)) > p.size {
		return nil, fmt.Errorf("the broker sent %d body bytes but announced %d", len(p.Body), p.size)
	}
	return p.Event, nil
}

// Next returns the next event on a channel and queues events for other channels. It fails the test
// if the broker closes the connection first.
func (c *Conn) Next(channel uint16) *Event {
	c.T.Helper()
	e := c.NextWithin(channel, Patience)
	if e == nil {
		c.T.Fatalf("timed out waiting for an event on channel %d", channel)
	}
	return e
}

// NextWithin is like Next but returns nil if no event arrives within d.
func (c *Conn) NextWithin(channel uint16, d time.Duration) *Event {
	c.T.Helper()
	if w := c.waiting[channel]; len(w) > 0 {
		c.waiting[channel] = w[1:]
		return w[0]
	}
	until := time.Now().Add(d)
	for {
		e, err := c.next(until)
		switch {
		case errors.Is(err, os.ErrDeadlineExceeded):
			return nil
		case err == io.EOF:
			c.T.Fatalf("waiting on channel %d: the broker closed the connection", channel)
		case err != nil:
			c.T.Fatalf("waiting on channel %d: %v", channel, err)
		case e.Channel == channel:
			return e
		case e.Method.ID() == amqp091.ConnectionCloseID:
			c.T.Fatalf("waiting on channel %d: the broker closed the connection: %s", channel, Describe(e.Method))
		}
		c.waiting[e.Channel] = append(c.waiting[e.Channel], e)
	}
}

// ExpectClosed waits for the broker to close the socket without sending anything but heartbeats. It
// returns the time that it waited.
func (c *Conn) ExpectClosed(within time.Duration) time.Duration {
	c.T.Helper()
	began := time.Now()
	switch e, err := c.next(began.Add(within)); {
	case err == io.EOF:
	case err != nil:
		c.T.Fatalf("the broker did not close the socket within %v: %v", within, err)
	default:
		c.T.Fatalf("got %s, want the socket to be closed", Describe(e.Method))
	}
	return time.Since(began)
}

// ExpectClose waits for the broker's connection.close, checks its code, cause and text, sends
// close-ok and waits for the socket to close. The text is the reply text without the leading code
// name; "" matches any text. Events that precede the close are discarded.
func (c *Conn) ExpectClose(code amqp091.Code, cause amqp091.MethodID, text string) {
	c.T.Helper()
	c.ReceiveClose(code, cause, text)
	c.Send(0, &amqp091.ConnectionCloseOk{})
	c.ExpectClosed(Patience)
}

// ReceiveClose is like ExpectClose but returns as soon as it has checked connection.close.
func (c *Conn) ReceiveClose(code amqp091.Code, cause amqp091.MethodID, text string) {
	c.T.Helper()
	until := time.Now().Add(Patience)
	for {
		e, err := c.next(until)
		if err != nil {
			c.T.Fatalf("waiting for connection.close %d: %v", code, err)
		}
		m, ok := e.Method.(*amqp091.ConnectionClose)
		if !ok {
			continue
		}
		if m.ReplyCode != uint16(code) || cause != AnyMethod && m.Cause != cause || text != "" && m.ReplyText != code.String()+" - "+text {
			c.T.Fatalf("the broker closed the connection with\n  %s, want\n  %s", Describe(m), describe(uint16(code), code.String()+" - "+text, cause))
		}
		return
	}
}

// Verdict waits for connection.close and returns its reply code without answering. It returns 0 if
// the broker closes the socket without connection.close.
func (c *Conn) Verdict() amqp091.Code {
	c.T.Helper()
	until := time.Now().Add(Patience)
	for {
		switch e, err := c.next(until); {
		case err == io.EOF:
			return 0
		case err != nil:
			c.T.Fatalf("waiting for the connection to close: %v", err)
		case e.Method.ID() == amqp091.ConnectionCloseID:
			return amqp091.Code(e.Method.(*amqp091.ConnectionClose).ReplyCode)
		}
	}
}

// ExpectEnd waits for the socket to close, answering connection.close if the broker sends it. It
// returns the reply code, or 0 if there was no connection.close.
func (c *Conn) ExpectEnd() amqp091.Code {
	c.T.Helper()
	until := time.Now().Add(Patience)
	var code amqp091.Code
	for {
		switch e, err := c.next(until); {
		case err == io.EOF:
			return code
		case err != nil:
			c.T.Fatalf("waiting for the connection to close: %v", err)
		case e.Method.ID() == amqp091.ConnectionCloseID:
			code = amqp091.Code(e.Method.(*amqp091.ConnectionClose).ReplyCode)
			c.Send(0, &amqp091.ConnectionCloseOk{})
		}
	}
}

// Close closes the connection gracefully: it sends connection.close and waits for close-ok.
func (c *Conn) Close() {
	c.T.Helper()
	c.Send(0, &amqp091.ConnectionClose{ReplyCode: 200, ReplyText: "bye"})
	for {
		e, err := c.next(time.Now().Add(Patience))
		if err != nil {
			c.T.Fatalf("waiting for connection.close-ok: %v", err)
		}
		if e.Method.ID() == amqp091.ConnectionCloseOkID {
			break
		}
	}
	_ = c.conn.Close()
}

// Cut resets the TCP connection without an AMQP close handshake.
func (c *Conn) Cut() {
	if tcp, ok := c.conn.(*net.TCPConn); ok {
		_ = tcp.SetLinger(0)
	}
	_ = c.conn.Close()
}

// Describe formats a method and its arguments for failure messages.
func Describe(m amqp091.Method) string {
	switch m := m.(type) {
	case *amqp091.ConnectionClose:
		return "connection " + describe(m.ReplyCode, m.ReplyText, m.Cause)
	case *amqp091.ChannelClose:
		return "channel " + describe(m.ReplyCode, m.ReplyText, m.Cause)
	}
	return fmt.Sprintf("%s %+v", m.ID(), m)
}

func describe(code uint16, text string, cause amqp091.MethodID) string {
	return fmt.Sprintf("close %d %q of %d.%d", code, text, cause.Class(), cause.Method())
}

// AnyMethod can be passed as the expected cause of a close to accept whichever method the broker
// names as the cause.
const AnyMethod = amqp091.MethodID(0xffffffff)

// Frame reads one raw frame. It must not be called while a message is partly received.
func (c *Conn) Frame() (amqp091.Frame, []byte) {
	c.T.Helper()
	_ = c.conn.SetReadDeadline(time.Now().Add(Patience))
	f, err := c.reader.Next()
	if err != nil {
		c.T.Fatalf("waiting for a frame: %v", err)
	}
	payload, err := c.reader.Payload()
	if err != nil {
		c.T.Fatalf("waiting for a frame's payload: %v", err)
	}
	return f, payload
}

// RawFrame encodes a frame with any type and payload, valid or not.
func RawFrame(kind uint8, channel uint16, payload []byte) []byte {
	n := len(payload)
	b := []byte{kind, byte(channel >> 8), byte(channel), byte(n >> 24), byte(n >> 16), byte(n >> 8), byte(n)}
	return append(append(b, payload...), 0xce)
}

// Waiting returns the first event queued for a channel without removing it, or nil if there is
// none. It does not read from the socket.
func (c *Conn) Waiting(channel uint16) *Event {
	if w := c.waiting[channel]; len(w) > 0 {
		return w[0]
	}
	return nil
}

// ClosedWithin reports whether the broker closes the socket within d. It discards any events.
func (c *Conn) ClosedWithin(d time.Duration) bool {
	c.T.Helper()
	until := time.Now().Add(d)
	for {
		switch _, err := c.next(until); {
		case err == io.EOF:
			return true
		case err != nil:
			return false
		}
	}
}

// TryRaw writes bytes unchanged and reports whether the whole write succeeded within d.
func (c *Conn) TryRaw(b []byte, d time.Duration) bool {
	_ = c.conn.SetWriteDeadline(time.Now().Add(d))
	_, err := c.conn.Write(b)
	return err == nil
}

// CloseWrite shuts down the sending side of the TCP connection.
func (c *Conn) CloseWrite() { _ = c.conn.(*net.TCPConn).CloseWrite() }
