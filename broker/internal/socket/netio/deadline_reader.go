package netio

import (
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"time"
)

// stallGrace is how long a read is retried after its idle timeout has expired. If this process
// was paused, data that the peer sent in time may still be unread in the socket's buffer.
const stallGrace = 100 * time.Millisecond

// ErrInterrupted is returned by Read between calls of Interrupt and Resume.
var ErrInterrupted = errors.New("interrupted")

// DeadlineReader reads from a connection with an absolute deadline or an idle timeout. One
// goroutine at a time may call Read; the other methods are safe for concurrent use.
type DeadlineReader struct {
	conn       net.Conn
	beforeRead func()

	mu          sync.Mutex    // guards the fields below
	deadline    time.Time     // applies to all reads; zero means none
	idleTimeout time.Duration // applies to each read if there is no deadline; 0 means none
	interrupted bool
}

// NewDeadlineReader returns a reader of conn without time limits. It calls beforeRead ahead of
// each read from the socket, so that the caller can flush batched work or block for backpressure.
func NewDeadlineReader(conn net.Conn, beforeRead func()) *DeadlineReader {
	return &DeadlineReader{conn: conn, beforeRead: beforeRead}
}

// Read implements io.Reader. It returns [os.ErrDeadlineExceeded] when a time limit has expired.
func (r *DeadlineReader) Read(b []byte) (int, error) {
	r.beforeRead()
	if err := r.arm(); err != nil {
		return 0, err
	}
	n, err := r.conn.Read(b)
	if errors.Is(err, os.ErrDeadlineExceeded) && r.armGrace() {
		n, err = r.conn.Read(b)
	}
	if err != nil && err != io.EOF {
		r.mu.Lock()
		defer r.mu.Unlock()
		if r.interrupted {
			return n, ErrInterrupted
		}
	}
	return n, err
}

// arm sets the socket's deadline for the next read.
func (r *DeadlineReader) arm() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case r.interrupted:
		return ErrInterrupted
	case !r.deadline.IsZero():
		return r.conn.SetReadDeadline(r.deadline)
	case r.idleTimeout > 0:
		return r.conn.SetReadDeadline(time.Now().Add(r.idleTimeout))
	}
	return nil
}

// armGrace extends an expired idle timeout by stallGrace and reports whether the read should be
// retried. An absolute deadline is never extended.
func (r *DeadlineReader) armGrace() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.interrupted || !r.deadline.IsZero() || r.idleTimeout == 0 {
		return false
	}
	return r.conn.SetReadDeadline(time.Now().Add(stallGrace)) == nil
}

// SetDeadline makes all reads fail after t. It replaces any idle timeout.
func (r *DeadlineReader) SetDeadline(t time.Time) { r.setLimits(t, 0) }

// SetIdleTimeout makes a read fail if no data arrives for d; 0 means no timeout. It replaces any
// deadline.
func (r *DeadlineReader) SetIdleTimeout(d time.Duration) { r.setLimits(time.Time{}, d) }

func (r *DeadlineReader) setLimits(deadline time.Time, idleTimeout time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.deadline, r.idleTimeout = deadline, idleTimeout
	if !r.interrupted {
		_ = r.conn.SetReadDeadline(deadline)
	}
}

// Interrupt aborts the current read and makes later reads fail until Resume is called.
func (r *DeadlineReader) Interrupt() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.interrupted = true
	_ = r.conn.SetReadDeadline(time.Unix(1, 0))
}

// Resume allows reads again after Interrupt. The caller must then call SetDeadline or
// SetIdleTimeout to replace the expired deadline that Interrupt left on the socket.
func (r *DeadlineReader) Resume() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.interrupted = false
}
