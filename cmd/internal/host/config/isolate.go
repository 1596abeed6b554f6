package config

import (
	"context"
	"net"
	"sync"
	"time"

	"github.com/warrenmq/warren/cluster"
)

// Isolate makes a single node open neither its Raft port nor its gossip port. Without TLS between
// nodes, any user of the host could otherwise join the cluster through them.
func Isolate(c *cluster.Config) {
	c.RaftAddr, c.RaftAdvertise = closedAddr.String(), ""
	c.Network = isolatedNetwork{}
	c.Discovery = func(self cluster.Member) (cluster.Discovery, error) { return &onlyMember{self: self}, nil }
}

// closedAddr stands for the Raft port. Its port is 0, on which nothing can answer.
var closedAddr = &net.TCPAddr{IP: net.IPv4(127, 0, 0, 255)}

// isolatedNetwork is TCP, except that its listener for closedAddr accepts nothing.
type isolatedNetwork struct{}

func (isolatedNetwork) Listen(address string) (net.Listener, error) {
	if address != closedAddr.String() {
		return net.Listen("tcp", address)
	}
	closed := make(chan struct{})
	return idleListener{closed, sync.OnceFunc(func() { close(closed) })}, nil
}

func (isolatedNetwork) Dial(ctx context.Context, address string) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, "tcp", address)
}

type idleListener struct {
	closed <-chan struct{}
	close  func()
}

func (l idleListener) Accept() (net.Conn, error) { <-l.closed; return nil, net.ErrClosed }
func (l idleListener) Close() error              { l.close(); return nil }
func (l idleListener) Addr() net.Addr            { return closedAddr }

// onlyMember discovers no other node.
type onlyMember struct {
	mu   sync.Mutex // guards self
	self cluster.Member
}

func (m *onlyMember) Members() []cluster.Member {
	m.mu.Lock()
	defer m.mu.Unlock()
	return []cluster.Member{m.self}
}

func (m *onlyMember) Update(self cluster.Member) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.self = self
	return nil
}

func (*onlyMember) Changed() <-chan struct{}  { return nil }
func (*onlyMember) Leave(time.Duration) error { return nil }
func (*onlyMember) Close() error              { return nil }
