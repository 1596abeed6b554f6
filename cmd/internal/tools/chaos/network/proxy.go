package network

import (
	"bytes"
	"errors"
	"io"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/warrenmq/warren/cluster"
)

// unknown is used in place of a node number for a sender that cannot be identified. Traffic from
// such a sender is never blocked.
const unknown = -2

// identifyTimeout is how long a proxy waits for a dialer to identify itself. An unidentified
// connection is still forwarded, so that the node has to handle it.
const identifyTimeout = 5 * time.Second

// proxy relays the traffic for one address of a node.
type proxy struct {
	relays  *relays
	node    int
	to      string                                  // the node's listen address
	from    func(net.Conn) (party int, read []byte) // identifies the dialer; returns the bytes it read
	streams net.Listener
	packets net.PacketConn // nil except for the gossip address

	wg    sync.WaitGroup
	ended chan struct{} // closed when the proxy is closed

	mu     sync.Mutex // guards the fields below
	conns  map[net.Conn]struct{}
	closed bool
}

func (p *proxy) open(address string, packets bool) (err error) {
	if p.streams, err = net.Listen("tcp", address); err != nil {
		return err
	}
	p.wg.Go(p.accept)
	if !packets {
		return nil
	}
	if p.packets, err = net.ListenPacket("udp", address); err != nil {
		return err
	}
	p.wg.Go(p.forward)
	return nil
}

func (p *proxy) close() {
	close(p.ended)
	if p.streams != nil {
		_ = p.streams.Close()
	}
	if p.packets != nil {
		_ = p.packets.Close()
	}
	p.mu.Lock()
	p.closed = true
	for c := range p.conns {
		_ = c.Close()
	}
	p.mu.Unlock()
	p.wg.Wait()
}

// track registers a connection so that it is closed with the proxy. If the proxy is already closed,
// track closes the connection and returns false.
func (p *proxy) track(c net.Conn) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		_ = c.Close()
		return false
	}
	p.conns[c] = struct{}{}
	return true
}

func (p *proxy) drop(c net.Conn) {
	_ = c.Close()
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.conns, c)
}

func (p *proxy) accept() {
	for {
		c, err := p.streams.Accept()
		if err != nil {
			if errors.Is(err, net.ErrClosed) {
				return
			}
			continue
		}
		if p.track(c) {
			p.wg.Go(func() { p.relay(c) })
		}
	}
}

// relay connects an accepted connection to the node and copies data in both directions.
func (p *proxy) relay(c net.Conn) {
	defer p.drop(c)
	_ = c.SetReadDeadline(time.Now().Add(identifyTimeout))
	from, prefix := p.from(c)
	_ = c.SetReadDeadline(time.Time{})
	inbound, outbound := Route{from, p.node}, Route{p.node, from}
	if !p.relays.pass(inbound, 0, p.ended) {
		return
	}
	node, err := net.Dial("tcp", p.to)
	if err != nil || !p.track(node) {
		return
	}
	defer p.drop(node)
	if _, err := node.Write(prefix); err != nil {
		return
	}
	var answers sync.WaitGroup
	answers.Go(func() { p.copy(c, node, outbound) })
	p.copy(node, c, inbound)
	answers.Wait()
}

// copy forwards one direction of a connection, including its EOF.
func (p *proxy) copy(to, from net.Conn, route Route) {
	b := make([]byte, 32<<10)
	out := delayedWriter{to: to, ended: p.ended, slots: make(chan struct{}, maxDelayed)}
	defer out.writes.Wait()
	for {
		n, err := from.Read(b)
		if !p.relays.pass(route, n, p.ended) {
			return
		}
		if delay := p.relays.latency(route); delay > 0 && err == nil {
			out.writeAfter(delay, bytes.Clone(b[:n]))
			continue
		}
		out.writes.Wait()
		if _, e := to.Write(b[:n]); e != nil {
			_ = from.Close()
			return
		}
		if errors.Is(err, io.EOF) {
			_ = to.(*net.TCPConn).CloseWrite()
			return
		}
		if err != nil {
			_ = to.Close()
			return
		}
	}
}

// maxDelayed is the number of writes that one direction of a connection delays at once.
const maxDelayed = 256

// delayedWriter keeps the order of writes, and lets their delays overlap.
type delayedWriter struct {
	to       net.Conn
	ended    <-chan struct{}
	slots    chan struct{}
	previous chan struct{} // closed when the latest write is done; nil before the first
	writes   sync.WaitGroup
}

func (w *delayedWriter) writeAfter(delay time.Duration, data []byte) {
	due, previous, done := time.After(delay), w.previous, make(chan struct{})
	w.previous = done
	w.slots <- struct{}{}
	w.writes.Go(func() {
		if previous != nil {
			<-previous
		}
		select {
		case <-due:
			_, _ = w.to.Write(data) // after a failure, the other direction ends the connection
		case <-w.ended:
		}
		close(done)
		<-w.slots
	})
}

// forward relays UDP packets to the node and drops those whose route is cut.
func (p *proxy) forward() {
	b := make([]byte, 64<<10)
	to, err := net.ResolveUDPAddr("udp", p.to)
	for err == nil {
		var n int
		var sender net.Addr
		if n, sender, err = p.packets.ReadFrom(b); err != nil {
			if !errors.Is(err, net.ErrClosed) {
				err = nil // an earlier packet was sent to a node that is down
			}
			continue
		}
		if lost, _, _ := p.relays.state(Route{p.relays.gossipSender(sender.String()), p.node}); !lost {
			_, _ = p.packets.WriteTo(b[:n], to)
		}
	}
}

// gossipSender returns the node that gossips from address, or unknown.
func (r *relays) gossipSender(address string) int {
	for i := range r.listen {
		if r.listen[i].Gossip == address {
			return i
		}
	}
	return unknown
}

// raftDialer reads the preface of a Raft connection and returns the dialing node and the bytes
// read. Node IDs must be n1, n2 and so on.
func raftDialer(c net.Conn) (int, []byte) {
	id, read, err := cluster.Caller(c)
	number, ok := strings.CutPrefix(id, "n")
	if err != nil || !ok || len(number) != 1 {
		return unknown, read
	}
	return int(number[0] - '1'), read
}
