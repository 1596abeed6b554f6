package clients

import (
	"fmt"
	"net"
	"time"

	"github.com/warrenmq/warren/protocol/amqp091"
)

// Raw is a frame-level AMQP connection. It starts no goroutines and sends written bytes unchanged.
type Raw struct {
	net.Conn
	reader *amqp091.Reader
}

// rawLoginTimeout limits the handshake in Login.
const rawLoginTimeout = 20 * time.Second

// Login logs in as guest on socket and opens channel 1. It closes the socket if that fails.
func Login(socket net.Conn) (*Raw, error) { return LoginAs(socket, "guest", "guest") }

// LoginAs is like Login, for the given user.
func LoginAs(socket net.Conn, user, password string) (*Raw, error) {
	_ = socket.SetDeadline(time.Now().Add(rawLoginTimeout))
	c := &Raw{socket, amqp091.NewReader(socket, 0)}
	_, err := socket.Write(amqp091.ProtocolHeader[:])
	if err == nil {
		err = c.await(amqp091.ConnectionStartID)
	}
	for _, step := range []struct {
		channel uint16
		method  amqp091.Method
		answer  amqp091.MethodID
	}{
		{0, &amqp091.ConnectionStartOk{Mechanism: "PLAIN", Response: "\x00" + user + "\x00" + password, Locale: "en_US"}, amqp091.ConnectionTuneID},
		{0, &amqp091.ConnectionTuneOk{ChannelMax: 2047, FrameMax: 131_072}, 0},
		{0, &amqp091.ConnectionOpen{VirtualHost: "/"}, amqp091.ConnectionOpenOkID},
		{1, &amqp091.ChannelOpen{}, amqp091.ChannelOpenOkID},
	} {
		if err == nil {
			err = c.Call(step.channel, step.method, step.answer)
		}
	}
	if err != nil {
		_ = socket.Close()
		return nil, err
	}
	return c, socket.SetDeadline(time.Time{})
}

// Call sends a method and waits for the given answer. If answer is 0, Call does not wait.
func (c *Raw) Call(channel uint16, m amqp091.Method, answer amqp091.MethodID) error {
	if _, err := c.Write(m.AppendFrame(nil, channel)); err != nil {
		return err
	}
	if answer == 0 {
		return nil
	}
	return c.await(answer)
}

func (c *Raw) await(want amqp091.MethodID) error {
	if _, err := c.reader.Next(); err != nil {
		return fmt.Errorf("waiting for %s: %w", want, err)
	}
	payload, err := c.reader.Payload()
	if err != nil {
		return err
	}
	if id, _, err := amqp091.SplitMethod(payload); err != nil || id != want {
		return fmt.Errorf("got %s, want %s (%v)", id, want, err)
	}
	return nil
}
