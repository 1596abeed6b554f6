//go:build processes

package failover

import (
	"bytes"
	"context"
	"io"
	"net"
	"slices"
	"sync"
	"testing"

	"github.com/warrenmq/warren/cmd/internal/test/proctest"
)

// port names a kind of port in a capture.
type port string

const (
	portNative    port = "native"
	portAMQP      port = "AMQP" // with or without TLS
	portHTTP      port = "HTTP"
	portRaft      port = "Raft"
	portGossipTCP port = "gossip TCP"
	portGossipUDP port = "gossip UDP"
)

var allPorts = []port{portNative, portAMQP, portHTTP, portRaft, portGossipTCP, portGossipUDP}

// capture records the traffic of nodes with proxies on their advertised addresses, which unlike a
// packet capture needs no privileges.
type capture struct {
	t  *testing.T
	wg sync.WaitGroup

	clients, peers context.Context // the proxies for client ports and for ports between nodes
	cutPeers       context.CancelFunc

	mu      sync.Mutex
	streams map[port][]*bytes.Buffer // one per connection and direction; guarded by mu
}

// startCapture moves nodes that have not been started behind proxies, until the test ends.
func startCapture(t *testing.T, nodes ...*node) *capture {
	c := &capture{t: t, streams: map[port][]*bytes.Buffer{}, clients: t.Context()}
	c.peers, c.cutPeers = context.WithCancel(t.Context())
	t.Cleanup(c.wg.Wait)
	for _, n := range nodes {
		listen := freshAddresses(t)
		n.listen = &listen
		c.proxyTCP(c.clients, portNative, n.addr.native, listen.native)
		c.proxyTCP(c.clients, portAMQP, n.addr.amqp, listen.amqp)
		c.proxyTCP(c.clients, portAMQP, n.addr.amqps, listen.amqps)
		c.proxyTCP(c.clients, portHTTP, n.addr.http, listen.http)
		c.proxyTCP(c.peers, portRaft, n.addr.raft, listen.raft)
		c.proxyTCP(c.peers, portGossipTCP, n.addr.gossip, listen.gossip)
		c.proxyUDP(c.peers, portGossipUDP, n.addr.gossip, listen.gossip)
	}
	return c
}

// Contains reports whether text has crossed a port in either direction.
func (c *capture) Contains(p port, text string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.ContainsFunc(c.streams[p], func(b *bytes.Buffer) bool {
		return bytes.Contains(b.Bytes(), []byte(text))
	})
}

// Bytes returns the number of bytes that have crossed a port.
func (c *capture) Bytes(p port) (total int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, b := range c.streams[p] {
		total += b.Len()
	}
	return total
}

// recorder appends to one stream of a capture.
type recorder struct {
	mu     *sync.Mutex
	stream *bytes.Buffer
}

func (r recorder) Write(b []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.stream.Write(b)
}

func (c *capture) newRecorder(p port) recorder {
	c.mu.Lock()
	defer c.mu.Unlock()
	r := recorder{&c.mu, new(bytes.Buffer)}
	c.streams[p] = append(c.streams[p], r.stream)
	return r
}

// closeAfter closes a socket when ctx ends.
func (c *capture) closeAfter(ctx context.Context, socket io.Closer) {
	c.wg.Go(func() { <-ctx.Done(); socket.Close() })
}

func (c *capture) proxyTCP(ctx context.Context, p port, from, to string) {
	l, err := net.Listen("tcp", from)
	proctest.Must(c.t, err)
	c.closeAfter(ctx, l)
	c.wg.Go(func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			c.wg.Go(func() { c.forward(ctx, p, conn, to) })
		}
	})
}

// forward copies between conn and a new connection to an address until both directions have ended.
func (c *capture) forward(ctx context.Context, p port, conn net.Conn, to string) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	c.closeAfter(ctx, conn)
	target, err := new(net.Dialer).DialContext(ctx, "tcp", to)
	if err != nil {
		return // the node is down
	}
	c.closeAfter(ctx, target)
	var directions sync.WaitGroup
	for _, pair := range [][2]net.Conn{{conn, target}, {target, conn}} {
		directions.Go(func() {
			_, _ = io.Copy(pair[1], io.TeeReader(pair[0], c.newRecorder(p)))
			_ = pair[1].(*net.TCPConn).CloseWrite()
		})
	}
	directions.Wait()
}

// proxyUDP forwards each sender's packets from a separate socket, so that replies to a packet's
// source address are recorded too.
func (c *capture) proxyUDP(ctx context.Context, p port, from, to string) {
	front, err := net.ListenPacket("udp", from)
	proctest.Must(c.t, err)
	c.closeAfter(ctx, front)
	target, err := net.ResolveUDPAddr("udp", to)
	proctest.Must(c.t, err)
	backs := map[string]net.PacketConn{} // by sender
	c.readPackets(p, front, func(packet []byte, sender net.Addr) {
		back := backs[sender.String()]
		if back == nil {
			var err error
			if back, err = net.ListenPacket("udp", "127.0.0.1:0"); err != nil {
				c.t.Error(err)
				return
			}
			backs[sender.String()] = back
			c.closeAfter(ctx, back)
			c.readPackets(p, back, func(reply []byte, _ net.Addr) { _, _ = front.WriteTo(reply, sender) })
		}
		_, _ = back.WriteTo(packet, target)
	})
}

// readPackets starts a goroutine that records and handles packets until the socket is closed.
func (c *capture) readPackets(p port, socket net.PacketConn, handle func([]byte, net.Addr)) {
	c.wg.Go(func() {
		record, buffer := c.newRecorder(p), make([]byte, 64<<10)
		for {
			n, sender, err := socket.ReadFrom(buffer)
			if err != nil {
				return
			}
			_, _ = record.Write(buffer[:n])
			handle(buffer[:n], sender)
		}
	})
}
