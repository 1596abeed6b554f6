package abuse

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/binary"
	"io"
	"math/rand/v2"
	"net"
	"time"

	"github.com/warrenmq/warren/cmd/internal/host/poll"
)

// Ports holds the addresses of a node, by protocol.
type Ports struct {
	Native, AMQP, HTTP, Raft string
	AMQPS                    string // empty if the node does not use TLS
	Gossip                   string // TCP and UDP
}

func (p Ports) tcp() []string {
	all := []string{p.Native, p.AMQP, p.HTTP, p.Raft, p.Gossip}
	if p.AMQPS != "" {
		all = append(all, p.AMQPS)
	}
	return all
}

// Dial opens a network connection, as net.Dialer.DialContext does.
type Dial func(ctx context.Context, network, address string) (net.Conn, error)

// Client holds what an attack needs to reach a node and to log in.
type Client struct {
	Dial           Dial
	TLS            *tls.Config // nil if the node does not use TLS
	User, Password string
}

// open opens a TCP connection, with TLS if the node uses it. The handshake is part of the first read
// or write.
func (from Client) open(ctx context.Context, address string) (net.Conn, error) {
	c, err := from.Dial(ctx, "tcp", address)
	if err != nil || from.TLS == nil {
		return c, err
	}
	config := from.TLS.Clone()
	config.ServerName, _, _ = net.SplitHostPort(address)
	return tls.Client(c, config), nil
}

// Attack is one kind of bad client behaviour. At selects the addresses it applies to. Do runs it
// once, takes at most a few seconds and ignores errors. Name is a key in the JSON report.
type Attack struct {
	Name string
	At   func(Ports) []string
	Do   func(ctx context.Context, from Client, address string)
}

func amqpOnly(p Ports) []string { return []string{cmp.Or(p.AMQPS, p.AMQP)} }

// Attacks lists every attack.
var Attacks = []Attack{
	{"nonsense", Ports.tcp, sendGarbage},
	{"silence", Ports.tcp, holdIdle},
	{"a byte at a time", Ports.tcp, sendSlowly},
	{"connections dropped", Ports.tcp, resetConnections},
	{"nonsense in packets", func(p Ports) []string { return []string{p.Gossip} }, sendPackets},
	{"wrong logins", amqpOnly, wrongLogin},
	{"malformed frames", amqpOnly, sendMalformed},
	{"deaf clients", amqpOnly, neverRead},
	{"channels opened and closed", amqpOnly, churnChannels},
}

// prefixes are plausible first bytes of a connection. Random bytes are sent after a prefix, so that
// they reach the code behind a parser's first checks.
var prefixes = [][]byte{
	nil,
	[]byte("GET / HTTP/1.1\r\nX: "),
	[]byte("POST /api/exchanges/%2F/amq.default/publish HTTP/1.1\r\nContent-Length: 99999999999\r\n\r\n"),
	[]byte("AMQP\x00\x00\x09\x01"),
	[]byte("AMQP\x00\x01\x00\x00"), // AMQP 1.0 without SASL, which is refused
	[]byte("AMQP\x03\x01\x00\x00"),
	[]byte("AMQP\x03\x01\x00\x00\x00\x00\x00\x40\x02\x01\x00\x00\x00\x53\x41"), // the start of sasl-init
	{0x16, 3, 1, 2, 0, 1, 0, 1, 0xfc, 3, 3},                                    // TLS
	{0, 0, 0, 0x12},                                                            // the start of a native protocol hello frame
	{0, 0, 0, 9, 0, 0xff, 0xff},                                                // a native protocol publish frame, sent before hello
	{0, 0, 0, 0x12, 0xff, 0xff, 0xff, 0xff},
	{0, 0, 0, 0x12, 0x7f, 0xff, 0xff, 0xff},
	{0, 0, 0, 0x12, 0, 0, 0xff, 0xff, 0x9f, 0xdb, 0xff, 0xff, 0xff, 0xff}, // a 4 GiB string
	{0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff},
	[]byte("WRRN\x01\x01\x0f\xff\x93\x9c"), // the preface of a Raft connection
	[]byte("WRRN\x01\x02\xff\xff"),
	{244, 6, 'w', 'a', 'r', 'r', 'e', 'n', 6}, // a gossip message with Warren's label
	{0, 0, 0, 1}, {1}, {2}, {3}, {4}, {9}, {244},
	// MessagePack headers that announce 4 Gi elements.
	{0xdd, 0xff, 0xff, 0xff, 0xff}, {0xdf, 0xff, 0xff, 0xff, 0xff}, {0xc6, 0xff, 0xff, 0xff, 0xff},
}

func randomPrefix() []byte { return append([]byte(nil), prefixes[rand.IntN(len(prefixes))]...) }

// sendGarbage writes the start of a protocol message followed by up to 64 KiB of random bytes, and
// discards the response. If the node uses TLS, half of the garbage is sent inside TLS.
func sendGarbage(ctx context.Context, from Client, address string) {
	if rand.IntN(2) == 0 {
		from.TLS = nil
	}
	c, err := from.open(ctx, address)
	if err != nil {
		return
	}
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(200 * time.Millisecond))
	_, _ = c.Write(randomPrefix())
	_, _ = c.Write(randomBytes(rand.IntN(64 << 10)))
	_, _ = io.CopyN(io.Discard, c, 1<<20)
}

// holdIdle opens 20 connections, writes the start of a protocol message to each and leaves them
// idle for up to 3 s.
func holdIdle(ctx context.Context, from Client, address string) {
	for range 20 {
		c, err := from.Dial(ctx, "tcp", address)
		if err != nil {
			break
		}
		defer c.Close()
		_, _ = c.Write(randomPrefix())
	}
	poll.Sleep(ctx, time.Duration(rand.IntN(3000))*time.Millisecond)
}

// sendSlowly writes the start of a protocol message and some random bytes, one byte every 50 ms.
func sendSlowly(ctx context.Context, from Client, address string) {
	c, err := from.Dial(ctx, "tcp", address)
	if err != nil {
		return
	}
	defer c.Close()
	for _, b := range append(randomPrefix(), randomBytes(32)...) {
		if _, err := c.Write([]byte{b}); err != nil {
			return
		}
		poll.Sleep(ctx, 50*time.Millisecond)
	}
}

// resetConnections opens 50 connections and resets each one immediately.
func resetConnections(ctx context.Context, from Client, address string) {
	for range 50 {
		c, err := from.Dial(ctx, "tcp", address)
		if err != nil {
			return
		}
		_ = c.(*net.TCPConn).SetLinger(0)
		_ = c.Close()
	}
}

// sendPackets sends random UDP packets of every gossip message type. Half of them carry Warren's
// gossip label.
func sendPackets(ctx context.Context, from Client, address string) {
	c, err := from.Dial(ctx, "udp", address)
	if err != nil {
		return
	}
	defer c.Close()
	for range 50 {
		packet := randomBytes(1 + rand.IntN(1300))
		packet[0] = byte(rand.IntN(16))
		if rand.IntN(2) == 0 {
			packet = append([]byte{244, 6, 'w', 'a', 'r', 'r', 'e', 'n'}, packet...)
		}
		_, _ = c.Write(packet)
	}
}

func randomBytes(n int) []byte {
	b := make([]byte, n+8)
	for i := 0; i < n; i += 8 {
		binary.LittleEndian.PutUint64(b[i:], rand.Uint64())
	}
	return b[:n]
}
