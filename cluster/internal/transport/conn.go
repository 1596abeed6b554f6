package transport

import (
	"context"
	"net"
	"sync"
	"time"
)

// stallTimeout is how long a transfer between nodes may make no progress (rule 20).
const stallTimeout = 5 * time.Second

// TCP is the network that production nodes use.
type TCP struct{}

// Listen opens a TCP listener.
func (TCP) Listen(address string) (net.Listener, error) { return net.Listen("tcp", address) }

// Dial opens a TCP connection with keep-alive probes.
func (TCP) Dial(ctx context.Context, address string) (net.Conn, error) {
	d := net.Dialer{KeepAliveConfig: net.KeepAliveConfig{Enable: true, Idle: 5 * time.Second,
		Interval: 2 * time.Second, Count: 3}}
	return d.DialContext(ctx, "tcp", address)
}

// progressConn fails a transfer that stalls, but lets a slow one continue.
//
// An inbound connection may be idle between requests. From the first byte of a request until the
// reply is written, every read must return data within stallTimeout.
//
// A write may take any time as long as it makes progress. Raft gives a whole RPC 5 s even though it
// can carry 128 MiB, so on a slow link it would resend the same RPC forever. Raft's deadline
// therefore applies only to the response, and is extended after each write.
type progressConn struct {
	net.Conn
	incoming bool
	onClose  func()
	once     sync.Once

	// inRequest and readErr belong to the single goroutine that serves an inbound connection.
	inRequest bool
	readErr   error      // returned by all later reads, so that Raft does not wait again to drain a failed snapshot
	mu        sync.Mutex // guards deadline
	deadline  time.Time  // for reading the response; zero for none
}

func (c *progressConn) Read(b []byte) (int, error) {
	if c.readErr != nil {
		return 0, c.readErr
	}
	if c.incoming {
		limit := time.Time{}
		if c.inRequest {
			limit = time.Now().Add(stallTimeout)
		}
		if err := c.Conn.SetReadDeadline(limit); err != nil {
			return 0, err
		}
	}
	n, err := c.Conn.Read(b)
	if c.incoming && n > 0 {
		c.inRequest = true
	}
	if c.incoming {
		c.readErr = err
	}
	return n, err
}

// writeChunk is the size of the writes to which stallTimeout applies.
const writeChunk = 64 << 10

func (c *progressConn) Write(b []byte) (total int, err error) {
	if c.incoming {
		c.inRequest = false
	}
	for len(b) > 0 {
		if err := c.Conn.SetWriteDeadline(time.Now().Add(stallTimeout)); err != nil {
			return total, err
		}
		n, err := c.Conn.Write(b[:min(len(b), writeChunk)])
		total += n
		if err != nil {
			return total, err
		}
		b = b[n:]
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if earliest := time.Now().Add(stallTimeout); !c.deadline.IsZero() && c.deadline.Before(earliest) {
		c.deadline = earliest
		err = c.Conn.SetReadDeadline(earliest)
	}
	return total, err
}

func (c *progressConn) SetDeadline(t time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.deadline = t
	return c.Conn.SetReadDeadline(t)
}

// SetWriteDeadline does nothing, because Write sets its own deadlines.
func (c *progressConn) SetWriteDeadline(time.Time) error { return nil }

func (c *progressConn) Close() error {
	err := c.Conn.Close()
	c.once.Do(func() {
		if c.onClose != nil {
			c.onClose()
		}
	})
	return err
}
