// Package mqtttest is a synchronous MQTT 5 client with which tests set up sessions and retained
// messages. It answers no packet by itself.
//
// The package is exported for Warren's own use. Applications use client and broker/server.
package mqtttest

import (
	"net"
	"testing"
	"time"

	"github.com/warrenmq/warren/protocol/mqtt"
)

// Client is one connection. Its methods fail the test on any error.
type Client struct {
	net.Conn
	t  testing.TB
	in *mqtt.Reader
}

// Open sends a CONNECT for a session that expires after a day. conn is closed when the test ends.
func Open(t testing.TB, conn net.Conn, login mqtt.Login) *Client {
	t.Helper()
	t.Cleanup(func() { _ = conn.Close() })
	c := &Client{conn, t, mqtt.NewReader(conn, 1<<24)}
	c.in.Version = mqtt.V5
	login.HasUser, login.HasPassword = login.User != "", login.Password != ""
	return c.Send(mqtt.Packet{Type: mqtt.Connect, Login: &login,
		Message: mqtt.Message{Properties: mqtt.Properties{}.WithUint(mqtt.SessionExpiry, 86400)}})
}

// Connect is Open for a connection that must be accepted.
func Connect(t testing.TB, conn net.Conn, login mqtt.Login) *Client {
	t.Helper()
	c := Open(t, conn, login)
	c.Expect(mqtt.Connack)
	return c
}

// Send writes a packet and returns c.
func (c *Client) Send(p mqtt.Packet) *Client {
	c.t.Helper()
	if _, err := c.Write(mqtt.Append(nil, mqtt.V5, &p)); err != nil {
		c.t.Fatalf("sending %v: %v", p.Type, err)
	}
	return c
}

// Next reads a packet, whose slices are valid until the next is read.
func (c *Client) Next() (p mqtt.Packet) {
	c.t.Helper()
	_ = c.SetReadDeadline(time.Now().Add(2 * time.Minute)) // the read reports a closed connection
	if err := c.in.Next(&p); err != nil {
		c.t.Fatalf("reading a packet: %v", err)
	}
	return p
}

// Expect is Next for a packet of one type that reports no failure.
func (c *Client) Expect(kind mqtt.Type) mqtt.Packet {
	c.t.Helper()
	p := c.Next()
	for _, reason := range append([]mqtt.Reason{p.Reason}, p.Reasons...) {
		if p.Type != kind || reason >= mqtt.UnspecifiedError {
			c.t.Fatalf("got %v with reason %#x, topic %q and properties %q; want %v", p.Type, uint8(reason), p.Topic, p.Properties, kind)
		}
	}
	return p
}

// Subscribe adds subscriptions.
func (c *Client) Subscribe(filters ...mqtt.Filter) {
	c.t.Helper()
	c.Send(mqtt.Packet{Type: mqtt.Subscribe, ID: 1, Filters: filters}).Expect(mqtt.Suback)
}

// Publish publishes at QoS 1.
func (c *Client) Publish(m mqtt.Message) {
	c.t.Helper()
	m.QoS = 1
	c.Send(mqtt.Packet{Type: mqtt.Publish, ID: 1, Message: m}).Expect(mqtt.Puback)
}

// Retain publishes a retained message.
func (c *Client) Retain(topic, payload string) {
	c.t.Helper()
	c.Publish(mqtt.Message{Topic: topic, Payload: []byte(payload), Retain: true})
}
