package amqptest

import (
	"io"
	"testing"
	"time"

	"github.com/warrenmq/warren/protocol/amqp091"
)

// Options configures the handshake. By default the client announces all capabilities, accepts the
// broker's limits and disables heartbeats.
type Options struct {
	Vhost        string // default "/"
	Mechanism    string // SASL mechanism; default PLAIN
	Response     string // SASL response; default user guest, password guest
	Product      string // the client library; default amqptest
	Capabilities amqp091.Map
	FrameMax     uint32
	ChannelMax   uint16
	Heartbeat    uint16 // seconds; 0 disables heartbeats
}

// Everything is the set of capabilities that a current client library announces.
var Everything = amqp091.Map{"publisher_confirms": true, "consumer_cancel_notify": true, "connection.blocked": true,
	"authentication_failure_close": true, "basic.nack": true, "exchange_exchange_bindings": true}

// Nothing is the empty set of capabilities, as announced by a legacy client.
var Nothing = amqp091.Map{}

// Dial connects and completes the handshake with the default Options.
func Dial(t testing.TB, address string) *Conn {
	t.Helper()
	return DialWith(t, address, Options{})
}

// DialWith connects and completes the handshake with the given Options.
func DialWith(t testing.TB, address string, o Options) *Conn {
	t.Helper()
	c := Connect(t, address)
	c.Open(o)
	return c
}

// Open performs the whole handshake, from the protocol header to connection.open-ok.
func (c *Conn) Open(o Options) {
	c.T.Helper()
	c.Login(o)
	c.OpenVhost(o)
}

// TryOpen is like Open for the vhost "/", but returns false if the broker closes the connection
// with 320 (CONNECTION_FORCED), as it does during a leader change.
func (c *Conn) TryOpen(o Options) bool {
	c.T.Helper()
	c.Login(o)
	c.Send(0, &amqp091.ConnectionOpen{VirtualHost: "/"})
	switch m := c.Next(0).Method.(type) {
	case *amqp091.ConnectionOpenOk:
		return true
	case *amqp091.ConnectionClose:
		if m.ReplyCode == uint16(Conn320) {
			return false
		}
		c.T.Fatalf("got %s, want connection.open-ok", Describe(m))
	default:
		c.T.Fatalf("got %s, want connection.open-ok", Describe(m))
	}
	return false
}

// Login performs the handshake up to and including connection.tune-ok.
func (c *Conn) Login(o Options) {
	c.T.Helper()
	tune := c.StartOk(o)
	ok := &amqp091.ConnectionTuneOk{ChannelMax: tune.ChannelMax, FrameMax: tune.FrameMax, Heartbeat: o.Heartbeat}
	if o.FrameMax != 0 {
		ok.FrameMax = o.FrameMax
	}
	if o.ChannelMax != 0 {
		ok.ChannelMax = o.ChannelMax
	}
	c.FrameMax = ok.FrameMax
	c.Send(0, ok)
}

// OpenVhost sends connection.open and waits for open-ok.
func (c *Conn) OpenVhost(o Options) {
	c.T.Helper()
	if o.Vhost == "" {
		o.Vhost = "/"
	}
	c.Send(0, &amqp091.ConnectionOpen{VirtualHost: o.Vhost})
	c.Expect(0, amqp091.ConnectionOpenOkID)
}

// Start sends the protocol header and returns the broker's connection.start.
func (c *Conn) Start() *amqp091.ConnectionStart {
	c.T.Helper()
	c.Raw(amqp091.ProtocolHeader[:])
	return c.Expect(0, amqp091.ConnectionStartID).Method.(*amqp091.ConnectionStart)
}

// SendStartOk sends connection.start-ok with the credentials and capabilities in o.
func (c *Conn) SendStartOk(o Options) {
	c.T.Helper()
	if o.Mechanism == "" {
		o.Mechanism = "PLAIN"
	}
	if o.Response == "" {
		o.Response = "\x00guest\x00guest"
	}
	if o.Capabilities == nil {
		o.Capabilities = Everything
	}
	if o.Product == "" {
		o.Product = "amqptest"
	}
	c.Send(0, &amqp091.ConnectionStartOk{ClientProperties: Table(c.T, amqp091.Map{"product": o.Product, "capabilities": o.Capabilities}),
		Mechanism: o.Mechanism, Response: o.Response, Locale: "en_US"})
}

// StartOk performs the handshake up to connection.start-ok and returns the broker's
// connection.tune.
func (c *Conn) StartOk(o Options) *amqp091.ConnectionTune {
	c.T.Helper()
	c.Start()
	c.SendStartOk(o)
	return c.Expect(0, amqp091.ConnectionTuneID).Method.(*amqp091.ConnectionTune)
}

// Expect returns the next event on a channel and fails the test unless its method has the given ID.
func (c *Conn) Expect(channel uint16, id amqp091.MethodID) *Event {
	c.T.Helper()
	e := c.Next(channel)
	if e.Method.ID() != id {
		c.T.Fatalf("channel %d: expected %s, got %s", channel, id, Describe(e.Method))
	}
	return e
}

// ExpectBytes reads until the socket closes and fails the test unless it received exactly want.
func (c *Conn) ExpectBytes(want []byte) {
	c.T.Helper()
	_ = c.conn.SetReadDeadline(time.Now().Add(Patience))
	got, err := io.ReadAll(io.LimitReader(c.conn, 1<<16))
	if string(got) != string(want) {
		c.T.Fatalf("got %q (read error: %v), want %q", got, err, want)
	}
}

// Table encodes m as an AMQP field table.
func Table(t testing.TB, m amqp091.Map) amqp091.Table {
	t.Helper()
	if m == nil {
		return nil
	}
	b, err := amqp091.AppendMap(nil, m)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// Properties encodes message properties for a content header.
func Properties(t testing.TB, p amqp091.Properties) amqp091.PropertyBytes {
	t.Helper()
	b, err := amqp091.AppendProperties(nil, &p)
	if err != nil {
		t.Fatal(err)
	}
	return b
}
