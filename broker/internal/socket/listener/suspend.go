package listener

import (
	"errors"
	"net"
	"strings"
	"sync"
)

// Suspendable is a listener whose socket can be closed and opened again. Meanwhile the kernel refuses
// connections, and Accept waits. It is safe for concurrent use.
type Suspendable struct {
	listen func(address string) (net.Listener, error)

	mu      sync.Mutex // guards the fields below
	changed sync.Cond
	address string       // with the chosen port, once the socket has been open
	addr    net.Addr     // of the last socket
	socket  net.Listener // nil while suspended, and after Close
	closed  bool
}

// NewSuspended returns a listener that first calls listen when it is resumed.
func NewSuspended(address string, listen func(address string) (net.Listener, error)) *Suspendable {
	s := &Suspendable{listen: listen, address: address, addr: unboundAddr(address)}
	if strings.HasPrefix(address, ":") { // as the socket will report it
		s.addr = unboundAddr("[::]" + address)
	}
	s.changed.L = &s.mu
	return s
}

type unboundAddr string

func (unboundAddr) Network() string  { return "tcp" }
func (a unboundAddr) String() string { return string(a) }

// Resume opens the socket, unless it is open or Close has been called.
func (s *Suspendable) Resume() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.socket != nil || s.closed {
		return nil
	}
	socket, err := s.listen(s.address)
	if err != nil {
		return err
	}
	s.socket, s.addr = socket, socket.Addr()
	host, _, _ := net.SplitHostPort(s.address)
	if _, port, err := net.SplitHostPort(s.addr.String()); err == nil {
		s.address = net.JoinHostPort(host, port)
	}
	s.changed.Broadcast()
	return nil
}

// Suspend closes the socket. Accepted connections stay open.
func (s *Suspendable) Suspend() (err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.socket != nil {
		err, s.socket = s.socket.Close(), nil
	}
	return err
}

// Close ends the listener for good.
func (s *Suspendable) Close() error {
	s.mu.Lock()
	s.closed = true
	s.changed.Broadcast()
	s.mu.Unlock()
	return s.Suspend()
}

// Accept returns the next connection.
func (s *Suspendable) Accept() (net.Conn, error) {
	var ended net.Listener
	for {
		s.mu.Lock()
		for s.socket == nil && !s.closed {
			s.changed.Wait()
		}
		socket := s.socket
		s.mu.Unlock()
		if socket == nil || socket == ended { // the latter was closed by its network, not by Suspend
			return nil, net.ErrClosed
		}
		if c, err := socket.Accept(); !errors.Is(err, net.ErrClosed) {
			return c, err
		}
		ended = socket
	}
}

// Addr returns the address of the socket, or the configured one if no socket has been open.
func (s *Suspendable) Addr() net.Addr {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.addr
}
