package proctest

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"testing"
	"time"
)

// StreamClient is a minimal client of the stream protocol. It ignores deliveries.
type StreamClient struct {
	t    testing.TB
	conn net.Conn
}

// The keys of the commands that StreamClient uses.
const (
	streamDeclarePublisher, streamPublish, streamConfirm, streamDeletePublisher = 1, 2, 3, 6
	streamStoreOffset, streamQueryOffset                                        = 10, 11
	streamProperties, streamHandshake, streamAuthenticate                       = 17, 18, 19
	streamTune, streamOpen                                                      = 20, 21
	streamResponse                                                              = 0x8000
)

// DialStream logs in as guest to the vhost /, until the test ends. It waits for a new cluster to raise
// its feature level.
func DialStream(t testing.TB, address string) (c *StreamClient) {
	t.Helper()
	const patience = 2 * time.Minute
	Poller{Timeout: patience, Interval: 50 * time.Millisecond}.Eventually(t, func() error {
		conn, err := net.Dial("tcp", address)
		if err != nil {
			return err
		}
		t.Cleanup(func() { _ = conn.Close() })
		c = &StreamClient{t, conn}
		return errors.Join(conn.SetDeadline(time.Now().Add(patience)), StreamLogin(conn, "guest", "guest"),
			c.send(streamTune, uint32(1<<20), uint32(0)), c.request(streamOpen, "/"))
	})
	return c
}

// StreamLogin authenticates a new connection. A refusal is a StreamCode.
func StreamLogin(conn net.Conn, user, password string) error {
	c, login := &StreamClient{conn: conn}, "\x00"+user+"\x00"+password
	return errors.Join(c.request(streamProperties, uint32(0)), c.request(streamHandshake),
		c.request(streamAuthenticate, "PLAIN", uint32(len(login)), []byte(login)))
}

// StreamCode is a response code other than success.
type StreamCode uint16

func (c StreamCode) Error() string { return fmt.Sprintf("response code %d", uint16(c)) }

// Publish sends one message as a named publisher, and waits for its confirm.
func (c *StreamClient) Publish(stream, name string, id uint64) {
	c.t.Helper()
	const publisher = uint8(0)
	Must(c.t, c.request(streamDeclarePublisher, publisher, name, stream))
	Must(c.t, c.send(streamPublish, publisher, uint32(1), id, uint32(1), []byte("x")))
	_, err := c.await(streamConfirm)
	Must(c.t, err)
	Must(c.t, c.request(streamDeletePublisher, publisher))
}

// StoreOffset returns once the offset is stored.
func (c *StreamClient) StoreOffset(stream, name string, offset uint64) {
	c.t.Helper()
	Must(c.t, c.send(streamStoreOffset, name, stream, offset))
	Must(c.t, c.request(streamQueryOffset, name, stream))
}

// send writes a frame whose fields are numbers, raw bytes and strings.
func (c *StreamClient) send(key uint16, fields ...any) (err error) {
	b := make([]byte, 4)
	for _, field := range append([]any{key, uint16(1)}, fields...) {
		if text, ok := field.(string); ok {
			b, field = binary.BigEndian.AppendUint16(b, uint16(len(text))), []byte(text)
		}
		if b, err = binary.Append(b, binary.BigEndian, field); err != nil {
			return err
		}
	}
	binary.BigEndian.PutUint32(b, uint32(len(b)-4))
	_, err = c.conn.Write(b)
	return err
}

// await returns the next frame with a key, from its version on.
func (c *StreamClient) await(key uint16) ([]byte, error) {
	for {
		var size uint32
		if err := binary.Read(c.conn, binary.BigEndian, &size); err != nil {
			return nil, err
		}
		frame := make([]byte, size)
		if _, err := io.ReadFull(c.conn, frame); err != nil {
			return nil, err
		}
		if binary.BigEndian.Uint16(frame) == key {
			return frame[2:], nil
		}
	}
}

// request sends a command, and requires the response code 1.
func (c *StreamClient) request(key uint16, fields ...any) error {
	if err := c.send(key, append([]any{uint32(1)}, fields...)...); err != nil {
		return err
	}
	answer, err := c.await(streamResponse | key)
	if err != nil {
		return err
	}
	if code := binary.BigEndian.Uint16(answer[6:]); code != 1 {
		return fmt.Errorf("command %d: %w", key, StreamCode(code))
	}
	return nil
}
