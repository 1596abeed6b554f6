package network

import (
	"context"
	"math/rand/v2"
	"net"
	"sync"
	"time"

	"github.com/warrenmq/warren/cluster/loopback"
)

// relays is a Network on loopback addresses. Each advertised address of a node belongs to a proxy
// that forwards traffic, or holds it back while the route is cut. A proxy identifies the sender of
// a Raft connection by its preface, and the sender of a UDP gossip packet by its source address.
// Gossip over TCP cannot be attributed and is never cut, so partitioned nodes may still learn of
// each other.
type relays struct {
	listen, reach []Addresses
	proxies       [][]*proxy // the open proxies of each node

	mu     sync.Mutex // guards the fields below
	cut    map[Route]bool
	slow   map[int]Impairment
	healed chan struct{} // closed and replaced by Heal
}

// addressesPerNode is the number of fields in Addresses.
const addressesPerNode = 10

func (a *Addresses) all() [addressesPerNode]*string {
	return [addressesPerNode]*string{&a.Native, &a.AMQP, &a.AMQPS, &a.MQTT, &a.MQTTS, &a.Stream, &a.Streams, &a.HTTP, &a.Raft, &a.Gossip}
}

// openRelays creates a network of relays on loopback addresses.
func openRelays(nodes int) (Network, error) {
	r := &relays{listen: make([]Addresses, nodes), reach: make([]Addresses, nodes), proxies: make([][]*proxy, nodes),
		cut: map[Route]bool{}, slow: map[int]Impairment{}, healed: make(chan struct{})}
	free, err := loopback.Addresses(2 * addressesPerNode * nodes)
	if err != nil {
		return nil, err
	}
	for i := range nodes {
		for _, list := range []*Addresses{&r.listen[i], &r.reach[i]} {
			for _, a := range list.all() {
				*a, free = free[0], free[1:]
			}
		}
	}
	return r, nil
}

func (r *relays) Kind() string              { return "relays on loopback" }
func (r *relays) Listen(node int) Addresses { return r.listen[node] }
func (r *relays) Reach(node int) Addresses  { return r.reach[node] }
func (r *relays) CanDelay() bool            { return true }

func (r *relays) Command(_ int, program string, args []string) (string, []string) {
	return program, args
}

// Up opens a node's proxies.
func (r *relays) Up(node int) error {
	listen, reach := r.listen[node].all(), r.reach[node].all()
	for kind := range addressesPerNode {
		p := &proxy{relays: r, node: node, to: *listen[kind], conns: map[net.Conn]struct{}{}, ended: make(chan struct{})}
		switch listen[kind] {
		case &r.listen[node].Raft:
			p.from = raftDialer
		case &r.listen[node].Gossip:
			p.from = func(net.Conn) (int, []byte) { return unknown, nil }
		default:
			p.from = func(net.Conn) (int, []byte) { return Clients, nil }
		}
		r.proxies[node] = append(r.proxies[node], p)
		if err := p.open(*reach[kind], kind == addressesPerNode-1); err != nil {
			r.Down(node)
			return err
		}
	}
	return nil
}

// Down closes a node's proxies, so that new connections are refused.
func (r *relays) Down(node int) {
	for _, p := range r.proxies[node] {
		p.close()
	}
	r.proxies[node] = nil
}

func (r *relays) Cut(routes ...Route) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, route := range routes {
		r.cut[route] = true
	}
	return nil
}

func (r *relays) Slow(node int, l Impairment) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.slow[node] = l
	return nil
}

// CanLose returns true. A proxy cannot drop packets from a TCP stream, so it delays them as their
// retransmission would.
func (r *relays) CanLose() bool { return true }

// retransmitTimeout is how long TCP waits before it resends a lost packet.
const retransmitTimeout = 200 * time.Millisecond

// latency returns the delay of the next data on a route.
func (r *relays) latency(route Route) time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	if rand.IntN(100) < r.slow[route.To].Loss {
		return r.slow[route.From].Delay + retransmitTimeout
	}
	return r.slow[route.From].Delay
}

func (r *relays) Heal() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	clear(r.cut)
	clear(r.slow)
	close(r.healed)
	r.healed = make(chan struct{})
	return nil
}

// state returns whether a route is cut, its impairment, and a channel that the next Heal closes.
func (r *relays) state(route Route) (lost bool, l Impairment, healed <-chan struct{}) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.cut[route], r.slow[route.From], r.healed
}

// pass blocks until the given number of bytes may be sent on a route. It returns false if ended is
// closed first.
func (r *relays) pass(route Route, bytes int, ended <-chan struct{}) bool {
	for {
		lost, link, healed := r.state(route)
		var wait time.Duration
		if link.Rate > 0 {
			wait = time.Duration(bytes) * time.Second / time.Duration(link.Rate)
		}
		var passed <-chan time.Time
		switch {
		case lost:
		case wait == 0:
			return true
		default:
			passed = time.After(wait)
		}
		select {
		case <-passed:
			return true
		case <-healed:
		case <-ended:
			return false
		}
	}
}

func (r *relays) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	var d net.Dialer
	return d.DialContext(ctx, network, address)
}

func (r *relays) Close() error {
	for node := range r.proxies {
		r.Down(node)
	}
	return nil
}
