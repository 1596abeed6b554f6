package simulation

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
)

// The range of a packet's random delay. Without a delay, virtual time would not advance while nodes
// exchange messages.
const (
	minDelay = 50 * time.Microsecond
	maxDelay = 1500 * time.Microsecond
)

// retransmitTimeout is how long TCP waits before it first resends a lost packet.
const retransmitTimeout = 200 * time.Millisecond

// windowBytes is how much one direction of a connection buffers before writes block.
const windowBytes = 256 << 10

// Net is an in-memory network of named hosts. As with TCP, data sent over a cut path is delivered
// once the path heals, and a dial over it blocks until then. It blocks only on channels and timers,
// so that virtual time can advance. It is safe for concurrent use.
type Net struct {
	timeline *timeline // records cuts and latencies

	mu        sync.Mutex // guards the fields below
	rand      *rand.Rand
	listeners map[string]*listener     // by address
	cut       map[[2]string]bool       // keyed by sending and receiving host
	latency   map[string]time.Duration // extra latency by sending host
	impaired  map[[2]string]slowness   // keyed like cut
	conns     map[*conn]struct{}       // both ends of every connection
	changed   chan struct{}            // closed and replaced when a path is cut or healed
	ports     int
}

// NewNet returns a network whose packet delays are drawn from seed.
func NewNet(seed uint64) *Net {
	return &Net{timeline: newTimeline(), rand: rand.New(rand.NewPCG(seed, 1)), listeners: map[string]*listener{}, cut: map[[2]string]bool{}, latency: map[string]time.Duration{},
		impaired: map[[2]string]slowness{}, conns: map[*conn]struct{}{}, changed: make(chan struct{})}
}

// Cut blocks traffic from one host to another, in that direction only.
func (n *Net) Cut(from, to string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.cut[[2]string{from, to}] = true
	n.timeline.begin(cut, from, to)
	n.wake()
}

// Late adds latency to everything that a host sends.
func (n *Net) Late(from string, by time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.latency[from] = by
	n.timeline.begin(slow, from, "")
}

// impair delays and loses packets from one host to another until the next Heal.
func (n *Net) impair(from, to string, s slowness) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.impaired[[2]string{from, to}] = s
}

// Heal undoes all calls of [Net.Cut] and [Net.Late].
func (n *Net) Heal() {
	n.mu.Lock()
	defer n.mu.Unlock()
	clear(n.cut)
	clear(n.latency)
	clear(n.impaired)
	n.timeline.end(func(t trouble) bool { return t.kind == cut || t.kind == slow })
	n.wake()
}

func (n *Net) wake() {
	close(n.changed)
	n.changed = make(chan struct{})
}

// path reports whether traffic flows from one host to another. The returned channel is closed when
// that may have changed.
func (n *Net) path(from, to string) (open bool, changed <-chan struct{}) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return !n.cut[[2]string{from, to}], n.changed
}

func (n *Net) delay(from, to string) time.Duration {
	n.mu.Lock()
	defer n.mu.Unlock()
	s := n.impaired[[2]string{from, to}]
	for timeout := retransmitTimeout; s.loss > 0 && n.rand.IntN(100) < s.loss; timeout *= 2 {
		s.delay += timeout
	}
	return s.delay + n.latency[from] + minDelay + time.Duration(n.rand.Int64N(int64(maxDelay-minDelay)))
}

// Reset breaks all connections of a host, as the exit of its process would. A peer behind a cut
// path notices only after the path heals.
func (n *Net) Reset(host string) { n.reset(func(c *conn) bool { return c.from == host }) }

// holdInput makes each connection from one of the peers to a host deliver nothing for a random time.
func (n *Net) holdInput(host string, peers []string, longest time.Duration) {
	held := map[*conn]time.Time{}
	n.mu.Lock()
	for c := range n.conns {
		if c.from == host && slices.Contains(peers, c.to) {
			held[c] = time.Now().Add(time.Duration(n.rand.Int64N(int64(longest))))
		}
	}
	n.mu.Unlock()
	for c, until := range held {
		c.in.change(func(s *stream) { s.heldUntil = until })
	}
}

// reset breaks the connections of which one end matches.
func (n *Net) reset(match func(*conn) bool) {
	n.mu.Lock()
	var broken []*conn
	for c := range n.conns {
		if match(c) {
			broken = append(broken, c)
		}
	}
	n.mu.Unlock()
	for _, c := range broken {
		c.reset()
	}
}

// Attachment is one process's access to the network. It implements [cluster.Network], and its Dial
// method also serves as a client's dialer.
type Attachment struct {
	net  *Net
	host string

	mu   sync.Mutex
	dead bool // guarded by mu
}

// Attach connects a new process on host to the network.
func (n *Net) Attach(host string) *Attachment { return &Attachment{net: n, host: host} }

// Kill disconnects the process for good: it closes its listeners and resets its host's connections.
func (a *Attachment) Kill() {
	a.mu.Lock()
	a.dead = true
	a.mu.Unlock()
	a.net.mu.Lock()
	var gone []*listener
	for _, l := range a.net.listeners {
		if l.owner == a {
			gone = append(gone, l)
		}
	}
	a.net.mu.Unlock()
	for _, l := range gone {
		_ = l.Close()
	}
	a.net.Reset(a.host)
}

func (a *Attachment) isDead() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.dead
}

// Listen listens on an address "host:port" of the process's own host.
func (a *Attachment) Listen(address string) (net.Listener, error) {
	host, _, _ := strings.Cut(address, ":")
	if a.isDead() || host != a.host {
		return nil, &net.OpError{Op: "listen", Net: "sim", Err: syscall.EADDRNOTAVAIL}
	}
	a.net.mu.Lock()
	defer a.net.mu.Unlock()
	if a.net.listeners[address] != nil {
		return nil, &net.OpError{Op: "listen", Net: "sim", Err: syscall.EADDRINUSE}
	}
	l := &listener{owner: a, address: address, accept: make(chan *conn, 128), closed: make(chan struct{})}
	a.net.listeners[address] = l
	return l, nil
}

// Dial connects to an address. It blocks while the path is cut in either direction, and fails with
// ECONNREFUSED if the address has no listener.
func (a *Attachment) Dial(ctx context.Context, address string) (net.Conn, error) {
	host, _, _ := strings.Cut(address, ":")
	fail := func(err error) (net.Conn, error) {
		return nil, &net.OpError{Op: "dial", Net: "sim", Addr: addr(address), Err: err}
	}
	for {
		there, changed := a.net.path(a.host, host)
		back, _ := a.net.path(host, a.host)
		if there && back {
			break
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return fail(ctx.Err())
		}
	}
	select {
	case <-time.After(a.net.delay(a.host, host)):
	case <-ctx.Done():
		return fail(ctx.Err())
	}
	a.net.mu.Lock()
	defer a.net.mu.Unlock()
	if a.isDead() {
		return fail(syscall.ENETDOWN)
	}
	l := a.net.listeners[address]
	if l == nil {
		return fail(syscall.ECONNREFUSED)
	}
	a.net.ports++
	local := fmt.Sprintf("%s:%d", a.host, 30000+a.net.ports)
	there, back := newStream(a.net, a.host, host), newStream(a.net, host, a.host)
	near := &conn{net: a.net, from: a.host, to: host, local: addr(local), remote: addr(address), in: back, out: there}
	far := &conn{net: a.net, from: host, to: a.host, local: addr(address), remote: addr(local), in: there, out: back}
	select {
	case l.accept <- far:
	default:
		return fail(syscall.ECONNREFUSED)
	}
	a.net.conns[near], a.net.conns[far] = struct{}{}, struct{}{}
	return near, nil
}

type addr string

func (addr) Network() string  { return "sim" }
func (a addr) String() string { return string(a) }

type listener struct {
	owner   *Attachment
	address string
	accept  chan *conn
	closed  chan struct{} // closed by Close
	once    sync.Once
}

func (l *listener) Addr() net.Addr { return addr(l.address) }

func (l *listener) Accept() (net.Conn, error) {
	select {
	case <-l.closed:
		return nil, net.ErrClosed
	default:
	}
	select {
	case c := <-l.accept:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *listener) Close() error {
	l.once.Do(func() {
		n := l.owner.net
		n.mu.Lock()
		delete(n.listeners, l.address)
		n.mu.Unlock()
		close(l.closed)
		for {
			select {
			case c := <-l.accept:
				c.reset()
				continue
			default:
			}
			break
		}
	})
	return nil
}

// conn is one end of a connection.
type conn struct {
	net           *Net
	from, to      string // local and remote host
	local, remote addr
	in, out       *stream
}

func (c *conn) LocalAddr() net.Addr         { return c.local }
func (c *conn) RemoteAddr() net.Addr        { return c.remote }
func (c *conn) Read(b []byte) (int, error)  { return c.in.read(b) }
func (c *conn) Write(b []byte) (int, error) { return c.out.write(b) }

func (c *conn) SetDeadline(t time.Time) error {
	_ = c.SetReadDeadline(t)
	return c.SetWriteDeadline(t)
}

func (c *conn) SetReadDeadline(t time.Time) error {
	c.in.change(func(s *stream) { s.readUntil = t })
	return nil
}

func (c *conn) SetWriteDeadline(t time.Time) error {
	c.out.change(func(s *stream) { s.writeUntil = t })
	return nil
}

// Close closes both directions. The peer reads the data in flight and then gets EOF.
func (c *conn) Close() error {
	_ = c.CloseWrite()
	c.in.change(func(s *stream) { s.readerClosed = true })
	c.net.mu.Lock()
	delete(c.net.conns, c)
	c.net.mu.Unlock()
	return nil
}

// CloseWrite closes the sending direction.
func (c *conn) CloseWrite() error {
	c.out.change(func(s *stream) { s.ended, s.endsAt = true, time.Now().Add(maxDelay) })
	return nil
}

func (c *conn) reset() {
	c.in.change(func(s *stream) { s.broken, s.readerClosed = true, true })
	c.out.change(func(s *stream) { s.broken, s.ended = true, true })
	c.net.mu.Lock()
	delete(c.net.conns, c)
	c.net.mu.Unlock()
}

// stream is one direction of a connection.
type stream struct {
	net      *Net
	from, to string

	mu           sync.Mutex // guards the fields below
	chunks       []chunk
	bytes        int
	ended        bool // the writer has closed; the reader gets EOF after all data, but not before endsAt
	endsAt       time.Time
	readerClosed bool // the reader has closed
	broken       bool
	heldUntil    time.Time // the reader gets nothing earlier
	readUntil    time.Time
	writeUntil   time.Time
	changed      chan struct{} // closed on the next change to the stream; nil if no goroutine is waiting
}

type chunk struct {
	at    time.Time // arrival time
	bytes []byte
}

func newStream(n *Net, from, to string) *stream {
	return &stream{net: n, from: from, to: to}
}

func (s *stream) change(f func(*stream)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f(s)
	s.wake()
}

func (s *stream) wake() {
	if s.changed != nil {
		close(s.changed)
		s.changed = nil
	}
}

// await releases mu and waits until the stream or a path changes, or until the given time if it is
// not zero. It reacquires mu before returning.
func (s *stream) await(until time.Time, healed <-chan struct{}) {
	if s.changed == nil {
		s.changed = make(chan struct{})
	}
	changed := s.changed
	s.mu.Unlock()
	defer s.mu.Lock()
	var timer <-chan time.Time
	if !until.IsZero() {
		t := time.NewTimer(time.Until(until))
		defer t.Stop()
		timer = t.C
	}
	select {
	case <-changed:
	case <-healed:
	case <-timer:
	}
}

func passed(deadline time.Time) bool { return !deadline.IsZero() && !time.Now().Before(deadline) }

func earlier(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}

func (s *stream) read(b []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for {
		open, healed := s.net.path(s.from, s.to)
		switch {
		case s.readerClosed:
			return 0, net.ErrClosed
		case s.broken && open:
			return 0, syscall.ECONNRESET
		case passed(s.readUntil):
			return 0, os.ErrDeadlineExceeded
		case time.Now().Before(s.heldUntil):
			s.await(earlier(s.readUntil, s.heldUntil), nil)
		case open && len(s.chunks) > 0 && !time.Now().Before(s.chunks[0].at):
			n := copy(b, s.chunks[0].bytes)
			if s.chunks[0].bytes = s.chunks[0].bytes[n:]; len(s.chunks[0].bytes) == 0 {
				s.chunks = s.chunks[1:]
			}
			s.bytes -= n
			s.wake()
			return n, nil
		case open && len(s.chunks) > 0:
			s.await(earlier(s.readUntil, s.chunks[0].at), healed)
		case open && s.ended && passed(s.endsAt):
			return 0, io.EOF
		case open && s.ended:
			s.await(earlier(s.readUntil, s.endsAt), healed)
		default:
			s.await(s.readUntil, healed)
		}
	}
}

func (s *stream) write(b []byte) (total int, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for {
		open, healed := s.net.path(s.to, s.from)
		switch {
		case s.ended:
			return total, net.ErrClosed
		case (s.broken || s.readerClosed) && open:
			return total, syscall.EPIPE
		case passed(s.writeUntil):
			return total, os.ErrDeadlineExceeded
		case len(b) == 0:
			return total, nil
		case s.bytes < windowBytes:
			n := min(len(b), windowBytes-s.bytes)
			at := time.Now().Add(s.net.delay(s.from, s.to))
			if last := len(s.chunks) - 1; last >= 0 && at.Before(s.chunks[last].at) {
				at = s.chunks[last].at
			}
			s.chunks = append(s.chunks, chunk{at, append([]byte(nil), b[:n]...)})
			s.bytes += n
			total += n
			b = b[n:]
			s.wake()
		default:
			s.await(s.writeUntil, healed)
		}
	}
}
