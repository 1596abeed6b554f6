package main

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"net"
	"time"
)

// stompClient speaks STOMP 1.2 with small text frames. It sends its output whenever it has to wait.
type stompClient struct {
	socket net.Conn
	in     *bufio.Reader
	out    *bufio.Writer
}

// dialSTOMP logs in as guest. The connection closes when ctx ends.
func dialSTOMP(ctx context.Context, address string, bufferBytes int) (*stompClient, error) {
	socket, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { _ = socket.Close() })
	c := &stompClient{socket: socket, out: bufio.NewWriterSize(socket, bufferBytes)}
	c.in = bufio.NewReaderSize(c, bufferBytes)
	return c, c.call("CONNECT\naccept-version:1.2\nlogin:guest\npasscode:guest", "CONNECTED")
}

func (c *stompClient) Read(b []byte) (int, error) {
	_ = c.socket.SetDeadline(time.Now().Add(requestTimeout))
	if err := c.out.Flush(); err != nil {
		return 0, err
	}
	return c.socket.Read(b)
}

// send buffers a frame. The next read reports a failure.
func (c *stompClient) send(head string, body []byte) { fmt.Fprintf(c.out, "%s\n\n%s\x00", head, body) }

// expect returns the next frame, which is valid until the next call.
func (c *stompClient) expect(command string) ([]byte, error) {
	frame, err := c.in.ReadSlice(0)
	if frame = bytes.Trim(frame, "\n\x00"); err == nil && !bytes.HasPrefix(frame, []byte(command)) {
		err = fmt.Errorf("got %q, want %s", frame, command)
	}
	return frame, err
}

func (c *stompClient) call(head, answer string) error {
	c.send(head, nil)
	_, err := c.expect(answer)
	return err
}
