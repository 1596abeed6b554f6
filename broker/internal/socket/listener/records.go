package listener

import (
	"errors"
	"fmt"
	"net"
	"sync"
	"time"
)

// A batch is the plain text that is encrypted for one write to the socket: four full TLS records.
// A buffer also fits their overhead and a few control records. Sizes are in bytes.
const (
	batchSize  = 64 << 10
	bufferSize = batchSize + 8<<10
)

// buffers lends buffers for the duration of a read or write, so that an idle connection has none.
var buffers = sync.Pool{New: func() any { return new([bufferSize]byte) }}

// maxWithoutData limits the bytes that crypto/tls may consume after the handshake without returning
// data. A record has at most 18 KiB, but crypto/tls would buffer a control message of 256 KiB.
const maxWithoutData = 48 << 10

var (
	errUnreadReplies = errors.New("the client requests too many TLS key updates")
	errWithoutData   = fmt.Errorf("the client sent %d KiB of TLS records without data", maxWithoutData>>10)
)

// wouldBlock ends a read for which no data has been received. crypto/tls keeps its state after a
// temporary error.
type wouldBlock struct{}

func (wouldBlock) Error() string   { return "no buffered data" }
func (wouldBlock) Timeout() bool   { return true }
func (wouldBlock) Temporary() bool { return true }

// records is the socket as crypto/tls sees it. crypto/tls makes a system call for every record of
// at most 16 KiB; records combines them. After the handshake, Write only collects its data, so
// neither a read nor a close can block on a client that does not read.
type records struct {
	net.Conn
	handshake *handshakeIO // nil after the handshake

	// Only the reading goroutine uses these fields.
	ahead       *lookahead
	in          *[bufferSize]byte // holds ahead.data, if not nil
	filled      bool              // the last read filled its buffer, so more data is probably waiting
	dontWait    bool              // Read returns only data that has been received already
	withoutData int               // bytes returned by Read since crypto/tls last returned data

	mu  sync.Mutex
	out []byte // records to send, at the start of a pooled buffer; nil if none; guarded by mu
}

func (r *records) Read(b []byte) (int, error) {
	switch {
	case r.handshake != nil:
		return r.handshake.read(r.ahead, b)
	case r.withoutData == maxWithoutData:
		return 0, errWithoutData
	}
	n, err := r.readBuffered(b[:min(len(b), maxWithoutData-r.withoutData)])
	r.withoutData += n
	return n, err
}

func (r *records) readBuffered(b []byte) (n int, err error) {
	switch {
	case len(r.ahead.data) > 0:
	case r.dontWait:
		return 0, wouldBlock{}
	case !r.filled:
		n, err = r.Conn.Read(b)
		r.filled = n == len(b)
		return n, err
	default:
		r.in = buffers.Get().(*[bufferSize]byte)
		n, err = r.Conn.Read(r.in[:])
		r.ahead.data, r.filled = r.in[:n], n == bufferSize
	}
	n = copy(b, r.ahead.data)
	r.ahead.skip(n)
	if r.ahead.data == nil && r.in != nil {
		buffers.Put(r.in)
		r.in = nil
	}
	if n > 0 { // the socket repeats an error in the next read
		return n, nil
	}
	return 0, err
}

func (r *records) Write(b []byte) (int, error) {
	if r.handshake != nil {
		return r.handshake.write(r.Conn, b)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.out)+len(b) > bufferSize {
		return 0, errUnreadReplies
	}
	if r.out == nil {
		r.out = buffers.Get().(*[bufferSize]byte)[:0]
	}
	r.out = append(r.out, b...)
	return len(b), nil
}

// flush passes the collected records to write.
func (r *records) flush(write func([]byte) (int, error)) error {
	r.mu.Lock()
	out := r.out
	r.out = nil
	r.mu.Unlock()
	if out == nil {
		return nil
	}
	_, err := write(out)
	buffers.Put((*[bufferSize]byte)(out[:bufferSize]))
	return err
}

// SetWriteDeadline does nothing, which keeps crypto/tls from replacing the socket's deadline.
func (*records) SetWriteDeadline(time.Time) error { return nil }
