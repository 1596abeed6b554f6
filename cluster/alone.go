package cluster

import (
	"cmp"
	"context"
	"errors"
	"net"
	"sync"
	"time"
)

// closePorts gives a node with Config.Alone a network and a discovery that open no socket. The node
// then advertises the port 0, on which nothing can answer.
func (c *Config) closePorts() {
	host, _, _ := net.SplitHostPort(cmp.Or(c.RaftAdvertise, c.RaftAddr))
	c.RaftAdvertise = net.JoinHostPort(host, "0")
	c.GossipAdvertise, c.Network = c.RaftAdvertise, closedNetwork{}
	c.Discovery = func(self Member) (Discovery, error) { return &onlyMember{self: self}, nil }
}

type closedNetwork struct{}

func (closedNetwork) Listen(string) (net.Listener, error) {
	closed := make(chan struct{})
	return idleListener{closed, sync.OnceFunc(func() { close(closed) })}, nil
}

func (closedNetwork) Dial(context.Context, string) (net.Conn, error) {
	return nil, errors.New("this node runs alone, without a Raft port")
}

type idleListener struct {
	closed <-chan struct{}
	close  func()
}

func (l idleListener) Accept() (net.Conn, error) { <-l.closed; return nil, net.ErrClosed }
func (l idleListener) Close() error              { l.close(); return nil }
func (l idleListener) Addr() net.Addr            { return new(net.TCPAddr) }

// onlyMember discovers no other node.
type onlyMember struct {
	mu   sync.Mutex // guards self
	self Member
}

func (m *onlyMember) Members() []Member {
	m.mu.Lock()
	defer m.mu.Unlock()
	return []Member{m.self}
}

func (m *onlyMember) Update(self Member) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.self = self
	return nil
}

func (*onlyMember) Changed() <-chan struct{}  { return nil }
func (*onlyMember) Leave(time.Duration) error { return nil }
func (*onlyMember) Close() error              { return nil }
