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

// ErrIdle is returned by Read when the time given to IdleAfter has passed without input.
var ErrIdle = errors.New("idle")

// DeadlineReader reads from a connection with an absolute deadline or an idle timeout. One
// goroutine at a time may call Read, IdleAfter or AwaitInput; the other methods are safe for
// concurrent use.
type DeadlineReader struct {
	conn       net.Conn
	beforeRead func()

	// Only the reading goroutine uses these fields.
	idleAfter time.Duration // of the next read; 0 means never
	waited    time.Duration // by the read that returned ErrIdle
	ahead     [30]byte      // ahead[at:end] was received by AwaitInput; most heartbeats and acks fit
	at, end   uint8
	aheadErr  error // follows those bytes

	mu          sync.Mutex    // guards the fields below
	deadline    time.Time     // applies to all reads; zero means none
	idleTimeout time.Duration // applies to each read if there is no deadline; 0 means none
	interrupted bool
	shortened   bool // the socket has the deadline of IdleAfter
}

// NewDeadlineReader returns a reader of conn without time limits. It calls beforeRead ahead of
// each read from the socket, so that the caller can flush batched work or block for backpressure.
func NewDeadlineReader(conn net.Conn, beforeRead func()) *DeadlineReader {
	return &DeadlineReader{conn: conn, beforeRead: beforeRead}
}

// Read implements io.Reader. It returns [os.ErrDeadlineExceeded] when a time limit has expired.
func (r *DeadlineReader) Read(b []byte) (int, error) {
	r.beforeRead()
	idleAfter := r.idleAfter
	r.idleAfter = 0
	if r.at < r.end {
		n := copy(b, r.ahead[r.at:r.end])
		r.at += uint8(n)
		return n, nil
	}
	if err := r.aheadErr; err != nil {
		r.aheadErr = nil
		return 0, err
	}
	return r.read(b, idleAfter, 0)
}

// IdleAfter makes the next Read return ErrIdle if nothing arrives for d, unless that has a deadline
// or a shorter idle timeout. The function beforeRead may call it.
func (r *DeadlineReader) IdleAfter(d time.Duration) { r.idleAfter = d }

// AwaitInput continues the Read that returned ErrIdle, without its buffer. The next Read returns
// the outcome.
func (r *DeadlineReader) AwaitInput() {
	n, err := r.read(r.ahead[:], 0, r.waited)
	r.at, r.end, r.aheadErr = 0, uint8(n), err
}

// read reads from the socket. waited is the part of the idle timeout that has passed.
func (r *DeadlineReader) read(b []byte, idleAfter, waited time.Duration) (int, error) {
	shortened, err := r.arm(idleAfter, waited)
	if err != nil {
		return 0, err
	}
	n, err := r.conn.Read(b)
	switch {
	case !errors.Is(err, os.ErrDeadlineExceeded):
	case shortened && n > 0:
		err = nil
	case shortened:
		r.waited, err = idleAfter, ErrIdle
	case r.armGrace():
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

// arm sets the socket's deadline for the next read, and reports whether that is idleAfter.
func (r *DeadlineReader) arm(idleAfter, waited time.Duration) (shortened bool, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	restore := r.shortened
	r.shortened = false
	switch {
	case r.interrupted:
		err = ErrInterrupted
	case !r.deadline.IsZero():
		err = r.conn.SetReadDeadline(r.deadline)
	case idleAfter > 0 && (r.idleTimeout == 0 || idleAfter < r.idleTimeout):
		r.shortened = true
		_ = r.conn.SetReadDeadline(time.Now().Add(idleAfter)) // the read tells why that has failed
	case r.idleTimeout > 0:
		err = r.conn.SetReadDeadline(time.Now().Add(r.idleTimeout - waited))
	case restore:
		_ = r.conn.SetReadDeadline(time.Time{})
	}
	return r.shortened, err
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
