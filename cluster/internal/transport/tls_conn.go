package transport

import (
	"crypto/tls"
	"errors"
	"net"
	"os"
	"sync"
)

const (
	maxRecord = 16 << 10 // bytes of data in one TLS record
	// batchSize is the most data that one system call carries, in bytes.
	batchSize = 128 << 10
	// minBusyRead is the smallest read, in bytes, after which a connection reads ahead.
	minBusyRead = 2 << 10
)

// batch holds the records of batchSize bytes of data, with their headers and tags.
type batch [batchSize + 1<<10]byte

var batches = sync.Pool{New: func() any { return new(batch) }}

// tlsConn is an established TLS connection that behaves like the socket below it. Unlike tls.Conn,
// it moves many records per system call, and closing it never blocks.
//
// It sends no close_notify alert, which could wait 5 s for a stalled peer. The peer reads io.EOF
// regardless, and every protocol between nodes detects a truncated message by its own framing.
type tlsConn struct {
	net.Conn // the socket, for addresses and deadlines
	socket   *socket
	tls      *tls.Conn
	onClose  func(*tlsConn)

	readMu, writeMu sync.Mutex // held for a whole Read or Write
}

// Authenticated marks a connection whose peer has proved that it is a node.
func (c *tlsConn) Authenticated() {}

// Read waits for one record, and then adds those that have already arrived.
func (c *tlsConn) Read(b []byte) (int, error) {
	c.readMu.Lock()
	defer c.readMu.Unlock()
	n, err := c.tls.Read(b)
	c.socket.noWait = true
	for err == nil && n < len(b) {
		var more int
		more, err = c.tls.Read(b[n:])
		n += more
	}
	c.socket.noWait = false
	if errors.Is(err, errWouldWait) {
		err = nil
	}
	return n, err
}

func (c *tlsConn) Write(b []byte) (total int, err error) {
	c.writeMu.Lock()
	defer c.writeMu.Unlock()
	for len(b)-total > maxRecord {
		c.socket.hold()
		n, err := c.tls.Write(b[total:min(len(b), total+batchSize)])
		if flushErr := c.socket.flush(); flushErr != nil {
			return total, flushErr
		}
		total += n
		if err != nil {
			return total, err
		}
	}
	n, err := c.tls.Write(b[total:])
	return total + n, err
}

func (c *tlsConn) Close() error {
	c.onClose(c)
	return c.Conn.Close()
}

// CloseWrite shuts down the sending side, or closes the connection if the socket cannot.
func (c *tlsConn) CloseWrite() error {
	if half, ok := c.Conn.(halfCloser); ok {
		return half.CloseWrite()
	}
	return c.Close()
}

type halfCloser interface{ CloseWrite() error }

// errWouldWait ends a read that must not block. It is a timeout, because tls.Conn stays usable only
// after those.
var errWouldWait error = &net.OpError{Op: "poll", Err: os.ErrDeadlineExceeded}

// socket is the connection as tls.Conn sees it. It borrows large buffers only while data flows,
// because a node may hold thousands of idle connections.
type socket struct {
	net.Conn

	// These fields belong to the goroutine that reads.
	noWait bool   // Read fails with errWouldWait instead of reading the socket
	busy   bool   // the last read filled its buffer, so more data is likely to be waiting
	in     *batch // holds unread, if that was read ahead
	unread []byte

	// tls.Conn also writes while it reads, for example alerts.
	mu       sync.Mutex // guards the fields below
	out      *batch     // not nil between hold and flush
	held     []byte
	writeErr error // a failed write leaves a partial record, so all later ones fail too
}

func (s *socket) Read(b []byte) (int, error) {
	if len(s.unread) == 0 {
		if s.noWait {
			return 0, errWouldWait
		}
		if !s.busy {
			n, err := s.Conn.Read(b)
			s.busy = n == len(b) && n >= minBusyRead
			return n, err
		}
		if err := s.readAhead(); len(s.unread) == 0 {
			s.releaseRead()
			return 0, err
		}
	}
	n := copy(b, s.unread)
	if s.unread = s.unread[n:]; len(s.unread) == 0 {
		s.releaseRead()
	}
	return n, nil
}

func (s *socket) readAhead() error {
	s.in = batches.Get().(*batch)
	n, err := s.Conn.Read(s.in[:])
	s.unread, s.busy = s.in[:n], n == len(s.in)
	return err
}

func (s *socket) releaseRead() {
	if s.in != nil {
		batches.Put(s.in)
	}
	s.in, s.unread = nil, nil
}

func (s *socket) Write(b []byte) (n int, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.writeErr != nil:
	case s.out != nil:
		s.held, n = append(s.held, b...), len(b)
	default:
		n, s.writeErr = s.Conn.Write(b)
	}
	return n, s.writeErr
}

// hold collects all writes until flush.
func (s *socket) hold() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.out = batches.Get().(*batch)
	s.held = s.out[:0]
}

func (s *socket) flush() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.writeErr == nil {
		_, s.writeErr = s.Conn.Write(s.held)
	}
	batches.Put(s.out)
	s.out, s.held = nil, nil
	return s.writeErr
}
