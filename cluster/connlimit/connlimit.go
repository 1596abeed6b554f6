package connlimit

import (
	"container/list"
	"net"
	"sync"
)

// Set is a bounded set of pre-handshake connections. It is safe for concurrent use.
type Set struct {
	limit int

	mu    sync.Mutex
	order list.List                  // of net.Conn, oldest first; guarded by mu
	conns map[net.Conn]*list.Element // guarded by mu
}

// New returns an empty set that holds at most limit connections.
func New(limit int) *Set { return &Set{limit: limit} }

// Add adds a connection, and reports whether it closed the oldest one to stay within the limit.
// The goroutine that serves the closed connection sees its reads fail.
func (s *Set) Add(c net.Conn) (closed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	closed = len(s.conns) >= s.limit && s.closeOldestLocked()
	if s.conns == nil {
		s.conns = map[net.Conn]*list.Element{}
	}
	s.conns[c] = s.order.PushBack(c)
	return closed
}

// CloseOldest closes and removes the oldest connection. It returns false if the set is empty.
func (s *Set) CloseOldest() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.closeOldestLocked()
}

func (s *Set) closeOldestLocked() bool {
	if len(s.conns) == 0 {
		return false
	}
	oldest := s.order.Remove(s.order.Front()).(net.Conn)
	delete(s.conns, oldest)
	_ = oldest.Close()
	return true
}

// Remove removes a connection that has completed its handshake or ended, without closing it. It
// does nothing if the connection is not in the set.
func (s *Set) Remove(c net.Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if e := s.conns[c]; e != nil {
		s.order.Remove(e)
		delete(s.conns, c)
	}
}
