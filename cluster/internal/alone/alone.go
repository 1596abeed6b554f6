// Package alone provides a network and a discovery that open no socket, for a node that no other node
// may join.
package alone

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/warrenmq/warren/cluster/internal/peer"
)

// Network accepts and makes no connection.
type Network struct{}

// Listen returns a listener whose Accept waits until it is closed.
func (Network) Listen(string) (net.Listener, error) {
	closed := make(chan struct{})
	return idleListener{closed, sync.OnceFunc(func() { close(closed) })}, nil
}

// Dial always fails.
func (Network) Dial(context.Context, string) (net.Conn, error) {
	return nil, errors.New("this node runs alone, without a Raft port")
}

type idleListener struct {
	closed <-chan struct{}
	close  func()
}

func (l idleListener) Accept() (net.Conn, error) { <-l.closed; return nil, net.ErrClosed }
func (l idleListener) Close() error              { l.close(); return nil }
func (l idleListener) Addr() net.Addr            { return new(net.TCPAddr) }

// Discovery finds no other node. Safe for concurrent use.
type Discovery struct {
	mu   sync.Mutex // guards self
	self peer.Member
}

// NewDiscovery returns the discovery of a node.
func NewDiscovery(self peer.Member) *Discovery { return &Discovery{self: self} }

// Members returns only the node itself.
func (d *Discovery) Members() []peer.Member {
	d.mu.Lock()
	defer d.mu.Unlock()
	return []peer.Member{d.self}
}

// Update replaces the node's description.
func (d *Discovery) Update(self peer.Member) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.self = self
	return nil
}

// Changed returns a channel that never receives.
func (*Discovery) Changed() <-chan struct{} { return nil }

// Leave does nothing.
func (*Discovery) Leave(time.Duration) error { return nil }

// Close does nothing.
func (*Discovery) Close() error { return nil }
