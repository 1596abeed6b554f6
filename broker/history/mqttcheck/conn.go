package mqttcheck

import (
	"bytes"
	"context"
	"net"
	"time"

	"github.com/warrenmq/warren/broker/history/amqpcheck"
	"github.com/warrenmq/warren/protocol/mqtt"
)

// conn is one network connection. A goroutine reads from it until it is closed.
type conn struct {
	amqpcheck.Connection
	socket  net.Conn
	version mqtt.Version
	will    *message
	packets chan *mqtt.Packet // closed by the reader, after it has set err
	err     error
}

// read also ends with ctx, and if the broker sends nothing for the time of patience.
func (c *conn) read(ctx context.Context, patience time.Duration) {
	defer close(c.packets)
	defer context.AfterFunc(ctx, func() { _ = c.socket.Close() })()
	r := mqtt.NewReader(c.socket, 1<<20)
	r.Version = c.version
	for {
		p := new(mqtt.Packet)
		_ = c.socket.SetDeadline(time.Now().Add(patience))
		if c.err = r.Next(p); c.err != nil {
			return
		}
		p.Properties, p.Payload = bytes.Clone(p.Properties), bytes.Clone(p.Payload)
		c.packets <- p
	}
}

// send leaves it to the reader to notice a failure.
func (c *conn) send(p mqtt.Packet) { _, _ = c.socket.Write(mqtt.Append(nil, c.version, &p)) }

// awaitClose discards packets until the reader has ended.
func (c *conn) awaitClose() {
	for range c.packets {
	}
	_ = c.socket.Close()
}

func (c *conn) close() {
	_ = c.socket.Close()
	c.awaitClose()
}
