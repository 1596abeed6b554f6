package frontend

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/internal/auth"
	"github.com/warrenmq/warren/broker/internal/format/protocols"
	"github.com/warrenmq/warren/broker/internal/limit/connio"
	"github.com/warrenmq/warren/broker/internal/socket/netio"
	"github.com/warrenmq/warren/broker/internal/socket/websocket"
	"github.com/warrenmq/warren/broker/internal/stats/traffic"
)

// cleanupTimeout limits each step of closing a connection: finishing its requests, releasing its
// session and writing its last frames.
const cleanupTimeout = 10 * time.Second

// SilentPeriods is the number of heartbeat periods without input after which a connection is closed.
// RabbitMQ allows up to three, and a blocking client sends nothing while it works on a message.
const SilentPeriods = 3

// Conn is a client's socket, with its write buffer and its goroutines.
type Conn struct {
	// Out is the write buffer. Any goroutine may append to it.
	Out *broker.Outgoing
	// BeforeRead, if set, is called ahead of each read from the socket.
	BeforeRead func()
	// MayIdle allows a read to return [ErrIdle]. The reader sets it while it waits for a frame, if
	// it runs in [Conn.RunReader] and can repeat that wait.
	MayIdle bool
	// AfterDrained, if set before Open, is called by [Conn.Drained].
	AfterDrained func()
	// Protocol starts as Options.Protocol. The reader may set another version before Login.
	Protocol protocols.Protocol

	options *Options
	backend backend
	socket  *traffic.Socket
	reads   *netio.DeadlineReader
	waiting *broker.Waiting
	context context.Context
	cancel  context.CancelFunc
	written chan struct{}  // closed when the writer has finished
	work    sync.WaitGroup // all goroutines but the reader

	stopping atomic.Bool // the node stops, drains or interrupts it, so requeued deliveries use no attempt

	// Only the reader uses these fields.
	session       *Session        // nil until Open
	buffered      int             // bytes, as last passed to ReportBuffered
	releaseSocket func()          // nil until ClaimSocket
	partial       *connio.Partial // likewise

	mu       sync.Mutex // guards the fields below
	meter    Meter      // set by the reader; nil until Attach
	failure  error
	finished bool // no more goroutines may start
}

// Meter is the part of a session that accounts for a connection. *broker.Session implements it.
type Meter interface {
	MeterSocket(socket *traffic.Socket, out *broker.Outgoing)
	Unfinished(bytes int64)
	Drained()
}

func newConn(o *Options, b backend, socket net.Conn) *Conn {
	c := &Conn{Protocol: o.Protocol, options: o, backend: b, socket: &traffic.Socket{Conn: socket}, waiting: o.Broker.NewWaiting()}
	c.reads = netio.NewDeadlineReader(c.socket, c.prepareRead)
	c.Out = o.Broker.NewOutgoing(c.socket, c.Drained)
	c.context, c.cancel = context.WithCancel(context.Background())
	return c
}

// run serves the connection and returns when all its goroutines have exited.
func (c *Conn) run(serve func(*Conn)) {
	defer c.options.Broker.Greeted(c.socket.Conn)
	defer c.unclaimSocket()
	c.written = make(chan struct{})
	c.work.Add(1)
	connio.Start(c.Out, c.finishWriting)
	timeout := c.options.HandshakeTimeout
	if socket, ok := c.socket.Conn.(interface{ Elapsed() time.Duration }); ok { // see preface.Replay
		timeout -= socket.Elapsed()
	}
	c.reads.SetDeadline(time.Now().Add(timeout))
	serve(c)
	if s := c.session; s != nil && !s.closed {
		s.Drain(false)
		_ = s.Close()
	}
	c.cancel()
	c.Out.Close()
	if !c.Protocol.IsMQTT() || !connio.IsStalled(c.Out) { // see connio.QoS0Watch
		select {
		case <-c.written:
		case <-time.After(cleanupTimeout): // the client is not reading
		}
	}
	_ = c.socket.Close()
	c.Wait()
}

// finishWriting is called by the writer after its last write.
func (c *Conn) finishWriting(err error) {
	defer c.work.Done()
	defer close(c.written)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		c.options.Logger.Warn("closing connection", "peer", c.Peer(), "reason", "the client does not read what it is sent")
	}
	if err != nil || c.options.EndsWithOutput {
		c.cancel() // wakes the reader, which may be waiting for a blocked publish
		_ = c.socket.Close()
	}
}

// FinishHandshake lifts the limits on new connections. Afterwards, a read fails if nothing arrives
// for idleTimeout; 0 means no limit.
func (c *Conn) FinishHandshake(idleTimeout time.Duration) {
	c.reads.SetIdleTimeout(idleTimeout)
	c.options.Broker.Greeted(c.socket.Conn)
}

// SetIdleTimeout changes the argument of FinishHandshake.
func (c *Conn) SetIdleTimeout(d time.Duration) { c.reads.SetIdleTimeout(d) }

// ResumeReads allows reads for a closing handshake, also after a failure, until the timeout.
func (c *Conn) ResumeReads(timeout time.Duration) {
	c.reads.Resume()
	c.reads.SetDeadline(time.Now().Add(timeout))
}

// Linger discards input until the client closes the socket or the timeout expires. Closing with
// unread input would send a TCP reset, which can destroy the last frames written.
func (c *Conn) Linger(timeout time.Duration) {
	c.ResumeReads(timeout)
	_, _ = io.Copy(io.Discard, c.reads)
}

// Hangup is CloseOutput and Linger, for a protocol whose client learns of the end only from its socket.
func (c *Conn) Hangup(timeout time.Duration) {
	c.CloseOutput()
	c.Linger(timeout)
}

// CloseOutput closes Out, and then the socket's sending half. It does not block, and may be repeated.
func (c *Conn) CloseOutput() {
	c.Out.Close()
	c.Go(func() {
		<-c.written
		_ = netio.CloseWrite(c.socket.Conn)
	})
}

// Login authenticates the client. The protocol sets the method, the mechanism and the credentials
// of l. A login by certificate takes its user from the TLS handshake.
func (c *Conn) Login(l auth.Login) (*auth.Identity, *auth.LoginError) {
	return c.backend.Authenticate(c.context, c.describeLogin(l))
}

func (c *Conn) describeLogin(l auth.Login) auth.Login {
	secure := netio.TLSOf(c.socket.Conn)
	l.Peer, l.Local, l.Protocol, l.TLS = c.Peer(), c.socket.LocalAddr().String(), c.Protocol.Name(), secure != nil
	if l.Method == auth.ByCertificate {
		l.User = ""
		if secure != nil {
			l.User, l.OtherUser = secure.User, secure.OtherUser
		}
	}
	return l
}

// Describe returns client with the connection's addresses, protocol and TLS details.
func (c *Conn) Describe(client broker.Client) broker.Client {
	client.Peer, client.Local, client.Protocol = c.Peer(), c.socket.LocalAddr().String(), c.Protocol.Name()
	if secure := netio.TLSOf(c.socket.Conn); secure != nil {
		client.SetTLS(secure)
	}
	return client
}

// Attach reports the connection's traffic, memory and capacity to m. [Conn.Open] calls it.
func (c *Conn) Attach(m Meter) {
	m.MeterSocket(c.socket, c.Out)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.meter = m
}

// ReportBuffered sets the bytes that the protocol holds for incomplete frames and messages.
func (c *Conn) ReportBuffered(bytes int) {
	if c.meter != nil && bytes != c.buffered {
		c.meter.Unfinished(int64(bytes - c.buffered))
		c.buffered = bytes
	}
}

// MayPreallocate reports whether the vhost has room for a whole body before it arrives.
func (c *Conn) MayPreallocate() bool { return c.partial.HasRoom() }

// Drained tells the session that the write buffer has capacity for deliveries again. A protocol calls
// it, on any goroutine and without locks, after it has dropped withheld messages.
func (c *Conn) Drained() {
	c.mu.Lock()
	m := c.meter
	c.mu.Unlock()
	if m != nil {
		m.Drained()
	}
	if m != nil && c.AfterDrained != nil {
		c.AfterDrained()
	}
}

// NewRequests returns a request queue that stalls while the client does not read its output.
func (c *Conn) NewRequests() *broker.Requests {
	return broker.NewRequests(&c.work, c.waiting, c.WaitForCapacity)
}

// Wait waits for the connection's other goroutines. The caller has called Cancel and closed Out.
func (c *Conn) Wait() {
	c.mu.Lock()
	c.finished = true
	c.mu.Unlock()
	c.work.Wait()
}

// Any goroutine may call the remaining methods.

// Peer returns the client's address.
func (c *Conn) Peer() string { return c.socket.RemoteAddr().String() }

// TLS describes the connection's encryption. It returns nil if there is none.
func (c *Conn) TLS() *netio.TLSInfo { return netio.TLSOf(c.socket.Conn) }

// UsesTLS reports whether the client connected with TLS.
func (c *Conn) UsesTLS() bool { return netio.TLSOf(c.socket.Conn) != nil }

// UsesWebSocket reports whether a [PortServer] has upgraded the connection.
func (c *Conn) UsesWebSocket() bool { return websocket.Is(c.socket.Conn) }

// HasCertificateUser reports whether the client has presented a certificate that names a user.
func (c *Conn) HasCertificateUser() bool {
	secure := netio.TLSOf(c.socket.Conn)
	return secure != nil && secure.User != ""
}

// RelayFailed reports whether the connection has broken between this node and one that relays it,
// although the client has not closed it.
func (c *Conn) RelayFailed() bool {
	relayed, ok := c.socket.Conn.(interface{ RelayFailed() bool })
	return ok && relayed.RelayFailed()
}

// Abort cancels the connection's context and closes its socket. It does not block.
func (c *Conn) Abort() {
	c.cancel()
	c.reads.Interrupt()
	c.Go(func() { _ = c.socket.Close() })
}

// CountRefusal counts a request that was answered with an error, in the node's statistics.
func (c *Conn) CountRefusal() { c.options.Broker.Refused() }

// Context returns a context that is cancelled when the connection fails or closes.
func (c *Conn) Context() context.Context { return c.context }

// Cancel cancels the connection's context. Later failures are ignored.
func (c *Conn) Cancel() { c.cancel() }

// Go runs f in a goroutine that the connection waits for. It does nothing after Wait.
func (c *Conn) Go(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.finished {
		c.work.Go(f)
	}
}

// WaitForCapacity applies backpressure: it blocks while the client has too much unread output.
func (c *Conn) WaitForCapacity() { c.Out.WaitForRoom(c.context.Done()) }

// Writable implements broker.Receiver.
func (c *Conn) Writable() bool { return c.Out.Writable() }

// Full implements broker.Receiver.
func (c *Conn) Full() bool { return c.Out.Full() }

// Failure returns why the connection was interrupted, or nil: a request's error, or a *broker.Error
// with the code [Forced].
func (c *Conn) Failure() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.failure
}

// interrupt stops the reader. It does not block, and does nothing if the connection is closing.
func (c *Conn) interrupt(failure error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.context.Err() == nil {
		c.failure = failure
		c.cancel()
		c.reads.Interrupt()
	}
}

func (c *Conn) shutDown() {
	if !c.options.EndsWithOutput {
		c.stopping.Store(true)
		c.interrupt(errorf(Forced, "broker forced connection closure with reason 'shutdown'"))
	}
}
