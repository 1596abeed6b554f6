package bench

import (
	"bufio"
	"net"
	"sync"
	"time"
)

// coalesceBytes is the buffer size of a coalescingConn. Write blocks while the buffer is full.
const coalesceBytes = 64 << 10

// coalescingConn combines all data written during one socket write into the next one. The Warren
// and NATS clients do this themselves, whereas amqp091-go makes a system call per message, which
// can cost more CPU than the broker spends on it. Reads are buffered too, because amqp091-go reads
// only 4 KiB at a time.
type coalescingConn struct {
	net.Conn
	reader *bufio.Reader
	delay  time.Duration // how long a write waits for more data
	done   chan struct{} // closed when writeLoop returns

	mu      sync.Mutex // guards the fields below
	changed *sync.Cond
	buffer  []byte
	closed  bool
	err     error // first write error
}

func newCoalescingConn(conn net.Conn, delay time.Duration) *coalescingConn {
	c := &coalescingConn{Conn: conn, delay: delay, reader: bufio.NewReaderSize(conn, coalesceBytes), done: make(chan struct{})}
	c.changed = sync.NewCond(&c.mu)
	go c.writeLoop()
	return c
}

// Read implements net.Conn.
func (c *coalescingConn) Read(b []byte) (int, error) { return c.reader.Read(b) }

// Write implements net.Conn. It buffers b; any error comes from an earlier socket write.
func (c *coalescingConn) Write(b []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for len(c.buffer) >= coalesceBytes && c.err == nil && !c.closed {
		c.changed.Wait()
	}
	if c.err != nil {
		return 0, c.err
	}
	if c.closed {
		return 0, net.ErrClosed
	}
	if len(c.buffer) == 0 {
		c.changed.Broadcast()
	}
	c.buffer = append(c.buffer, b...)
	return len(b), nil
}

// writeLoop writes buffered data until the connection is closed or fails.
func (c *coalescingConn) writeLoop() {
	defer close(c.done)
	var writing []byte
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.err == nil {
		for len(c.buffer) == 0 {
			if c.closed {
				return
			}
			c.changed.Wait()
		}
		if c.delay > 0 && len(c.buffer) < coalesceBytes/2 {
			c.mu.Unlock()
			time.Sleep(c.delay)
			c.mu.Lock()
		}
		writing, c.buffer = c.buffer, writing[:0]
		c.changed.Broadcast()
		c.mu.Unlock()
		_, err := c.Conn.Write(writing)
		c.mu.Lock()
		c.err = err
	}
	c.changed.Broadcast()
}

// Close implements net.Conn. It waits at most one second for buffered data to be written.
func (c *coalescingConn) Close() error {
	c.mu.Lock()
	c.closed = true
	c.changed.Broadcast()
	c.mu.Unlock()
	_ = c.SetWriteDeadline(time.Now().Add(time.Second))
	<-c.done
	return c.Conn.Close()
}
