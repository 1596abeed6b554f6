package stream

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// LargeMessage is the size, in bytes, above which a message travels in pieces.
	LargeMessage = 128 << 10
	// MaxMessage is the size of the largest message, in bytes.
	MaxMessage = 600 << 20

	// A stream stops being writable above maxLoad bytes, and is writable again at resumeLoad.
	maxLoad    = 16 << 20
	resumeLoad = 12 << 20

	// closeTimeout bounds the last writes of a stream that has ended.
	closeTimeout = 100 * time.Millisecond
)

// The reasons for the end of a stream. Test for them with [errors.Is].
var (
	// ErrGone means that the peer's process has exited, or that the peer does not have the stream.
	ErrGone = errors.New("the peer no longer has the stream")
	// ErrSilent means that nothing has arrived from the peer for the allowed time.
	ErrSilent = errors.New("the peer is silent")
	// ErrClosed means that this side closed the stream.
	ErrClosed = errors.New("the stream is closed")
	// ErrTooLarge means that Send was given a message above MaxMessage.
	ErrTooLarge = errors.New("the message is too large for the stream")
)

// ID identifies a stream. A member replaces its stream only by one with a higher ID.
type ID struct{ Term, Fence, Serial uint64 }

// Compare orders IDs by Term, then Fence, then Serial. It returns -1, 0 or 1.
func (a ID) Compare(b ID) int {
	return cmp.Or(cmp.Compare(a.Term, b.Term), cmp.Compare(a.Fence, b.Fence), cmp.Compare(a.Serial, b.Serial))
}

// Handler receives a stream's events. Its methods are called on one goroutine with no lock held,
// and may call the stream's methods.
type Handler interface {
	// Receive handles one message, which is valid only during the call unless it is longer than
	// LargeMessage. Then the handler owns it, and may pass it to bodypool.Put. An error ends the stream.
	Receive(lane uint64, message []byte) error
	// Drained reports that Writable has changed from false to true.
	Drained()
}

// Stream is one end of a stream. It is safe for concurrent use.
type Stream struct {
	id      ID
	handler Handler
	done    chan struct{} // closed by end
	ended   atomic.Bool   // set by end, with mu held
	full    atomic.Bool   // the opposite of Writable; changed with mu held

	mu         sync.Mutex // guards the fields below
	wakeWriter sync.Cond
	wakeReader sync.Cond
	err        error       // why the stream ended
	conn       *connection // nil between connections
	attempt    uint64      // number of the latest connection
	out        backlog
	large      splitter
	received   uint64 // bytes read from the peer
	reported   uint64 // the value of received in the latest acknowledgement
	pingDue    bool
	heard      time.Time
	handling   bool // the reader is busy with the Handler, and so cannot hear the peer
	listened   bool // the reader has handled bytes since the watcher last looked
}

// connection is one of a stream's successive connections.
type connection struct {
	net.Conn
	dialed  bool
	dropped chan struct{} // closed when the stream stops using the connection

	// These fields are guarded by Stream.mu.
	unwritable bool
	quiet      time.Duration // for how long nothing has arrived
}

// New returns a stream that is not connected yet. Call Dial, or return it from Acceptor.Accept.
func New(id ID, h Handler) *Stream {
	s := &Stream{id: id, handler: h, done: make(chan struct{}), large: splitter{lanes: map[uint64]*largeLane{}}}
	s.wakeWriter.L, s.wakeReader.L = &s.mu, &s.mu
	return s
}

// ID returns the ID that was passed to New.
func (s *Stream) ID() ID { return s.id }

// Writable reports whether the caller should send more. It is false once about 16 MiB are queued or
// unacknowledged. Queued large messages do not count, because a few of them would stop all lanes; the
// caller must bound those.
func (s *Stream) Writable() bool { return !s.full.Load() }

// Heard returns when bytes last arrived, or zero before the first handshake. Time spent in the
// Handler counts as hearing from the peer.
func (s *Stream) Heard() time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.handling {
		return time.Now()
	}
	return s.heard
}

// Close ends the stream without blocking. If the stream is connected, it briefly tries to write the
// queued small messages and to tell the peer.
func (s *Stream) Close() { s.end(ErrClosed) }

// end ends the stream for the given reason, unless it has ended before.
func (s *Stream) end(reason error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err != nil {
		return
	}
	s.err = reason
	s.ended.Store(true)
	close(s.done)
	s.large = splitter{}
	if s.conn != nil {
		s.out.appendHeader(frameClose, 0, 0)
		_ = s.conn.SetWriteDeadline(time.Now().Add(closeTimeout))
	}
	s.wakeWriter.Signal()
	s.wakeReader.Signal()
}

// run runs the stream until it has ended and no Handler call is running, and returns the reason. It
// calls the Handler only after start is closed, if start is not nil.
func (s *Stream) run(silence time.Duration, start <-chan struct{}) error {
	var wg sync.WaitGroup
	wg.Go(s.write)
	wg.Go(func() { s.watch(silence) })
	if start != nil {
		s.setHandling(true)
		<-start
		s.setHandling(false)
	}
	s.read()
	wg.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.out = backlog{}
	return s.err
}

// errStaleAttempt reports a connection that the dialer has already given up.
var errStaleAttempt = errors.New("a newer connection exists")

// attach makes c the stream's connection, given the peer's greeting. It returns the number of bytes
// received so far. The stream does not write to an accepted connection until allowWrites is called.
func (s *Stream) attach(c *connection, peer greeting) (received uint64, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.err != nil:
		return 0, s.err
	case peer.attempt <= s.attempt:
		return 0, errStaleAttempt
	case peer.received < s.out.acked || peer.received > s.out.sent:
		return 0, fmt.Errorf("%w: the peer has %d bytes, but %d were sent and %d acknowledged",
			errProtocol, peer.received, s.out.sent, s.out.acked)
	}
	s.dropLocked(s.conn)
	s.conn, s.attempt, s.heard, s.pingDue = c, peer.attempt, time.Now(), true
	s.out.acked, s.out.sent = peer.received, peer.received
	c.unwritable = !c.dialed
	s.wakeWriter.Signal()
	s.wakeReader.Signal()
	return s.received, nil
}

// allowWrites ends the handshake of an accepted connection.
func (s *Stream) allowWrites(c *connection) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err == nil { // otherwise end has set the deadline
		_ = c.SetWriteDeadline(time.Time{})
	}
	c.unwritable = false
	s.wakeWriter.Signal()
}

func (s *Stream) drop(c *connection) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dropLocked(c)
}

// dropLocked stops using c if it is the current connection. The goroutine that attached c closes it.
func (s *Stream) dropLocked(c *connection) {
	if c != nil && c == s.conn {
		s.conn = nil
		close(c.dropped)
	}
}
