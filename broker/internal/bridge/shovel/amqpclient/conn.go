package amqpclient

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/protocol/amqp091"
)

const (
	channel      = 1
	idleChannel  = 2         // see WithIdleConsumer
	writeChunk   = 256 << 10 // bytes that are encoded before they are written
	closeTimeout = time.Second
	success      = uint16(amqp091.ReplySuccess)
)

var (
	errClosed        = errors.New("the connection is closed")
	errChannelClosed = errors.New("the server has closed the channel")
)

// Handler receives what the server sends, other than the replies to Call. Its methods run on the
// connection's reading goroutine.
type Handler interface {
	// Admit is called with the sizes of a message before its body is read, and may block. If it
	// returns false, the body is skipped and the message is not passed to Message.
	Admit(m amqp091.Method, properties, body int) bool
	// Message receives an admitted message, and owns its slices.
	Message(m amqp091.Method, properties amqp091.PropertyBytes, body []byte)
	// Method receives basic.ack, basic.nack, basic.cancel, basic.cancel-ok and basic.get-empty.
	Method(m amqp091.Method)
}

// Diverter is a Handler that can take a body in parts.
type Diverter interface {
	// Divert is called after Admit has returned true. If it returns a function, that receives the
	// parts, which it must not retain, and Message receives no body.
	Divert() func(part []byte)
}

// ServerError is the reason that the server gave for closing the channel or the connection.
type ServerError struct {
	Code amqp091.Code
	Text string
}

func (e *ServerError) Error() string { return fmt.Sprintf("%d %q", uint16(e.Code), e.Text) }

// Conn is a connection with one open channel. A method whose context ends closes the connection.
// Safe for concurrent use, except that calls of Call must not overlap.
type Conn struct {
	socket   net.Conn
	stream   net.Conn // the socket, or TLS on top of it
	timeout  time.Duration
	frameMax uint32
	cluster  string
	rabbit   string // see RabbitMQVersion
	warren   bool

	life    context.Context // ends with the cause of the connection's failure
	end     context.CancelCauseFunc
	work    sync.WaitGroup
	calling atomic.Bool               // a Call is waiting for its reply
	replies chan amqp091.Method       // capacity 1
	refused atomic.Bool               // the server has closed the channel in reply to a Call
	idling  atomic.Bool               // idleChannel is open
	blocked atomic.Bool               // by connection.blocked
	writing chan struct{}             // capacity 1; full while a goroutine writes
	began   atomic.Pointer[time.Time] // of that write; nil if there is none
}

// Context returns a context that ends when the connection fails, with that failure as its cause.
func (c *Conn) Context() context.Context { return c.life }

// RabbitMQVersion returns "" unless the server is RabbitMQ, and not Warren, which announces that too.
func (c *Conn) RabbitMQVersion() string { return c.rabbit }

// IsRabbitMQ3 reports whether RabbitMQVersion is of the series 3.
func (c *Conn) IsRabbitMQ3() bool { return strings.HasPrefix(c.rabbit, "3.") }

// IsWarren reports whether the server is Warren.
func (c *Conn) IsWarren() bool { return c.warren }

// Cluster returns the cluster name that the server has announced, or "".
func (c *Conn) Cluster() string { return c.cluster }

// Blocked reports whether the server has asked the client not to publish.
func (c *Conn) Blocked() bool { return c.blocked.Load() }

// WriteWait returns how long the current write to the socket has lasted, or 0 if there is none.
func (c *Conn) WriteWait() time.Duration {
	if began := c.began.Load(); began != nil {
		return time.Since(*began)
	}
	return 0
}

// Abort closes the socket, and returns the connection's first failure.
func (c *Conn) Abort(err error) error {
	c.end(err)
	_ = c.socket.Close()
	return context.Cause(c.life)
}

// bound aborts the connection when ctx ends or, if it is not 0, the timeout passes, until release is
// called.
func (c *Conn) bound(ctx context.Context, timeout time.Duration) (release func()) {
	cancel := context.CancelFunc(func() {})
	if timeout > 0 {
		ctx, cancel = context.WithTimeoutCause(ctx, timeout, fmt.Errorf("no response within %v", timeout))
	}
	stop := context.AfterFunc(ctx, func() { _ = c.Abort(context.Cause(ctx)) })
	return func() { stop(); cancel() }
}

// write sends whole frames.
func (c *Conn) write(frames []byte) error {
	select {
	case c.writing <- struct{}{}:
	case <-c.life.Done():
		return context.Cause(c.life)
	}
	c.began.Store(new(time.Now()))
	_, err := c.stream.Write(frames)
	c.began.Store(nil)
	<-c.writing
	if err == nil {
		return nil
	}
	select { // the reader may be about to find the server's reason for closing
	case <-c.life.Done():
	case <-time.After(closeTimeout / 10):
	}
	return c.Abort(err)
}

// Send sends methods without waiting for replies.
func (c *Conn) Send(ctx context.Context, methods ...amqp091.Method) error {
	defer c.bound(ctx, c.timeout)()
	var b []byte
	for _, m := range methods {
		b = m.AppendFrame(b, channel)
	}
	return c.write(b)
}

// Call sends methods, of which only the last has a reply, and returns that. It must be an R. If the
// server closes the channel instead, Call returns a *ServerError, and a call with channel.open may follow.
func Call[R amqp091.Method](ctx context.Context, c *Conn, methods ...amqp091.Method) (reply R, err error) {
	return call[R](ctx, c, channel, methods...)
}

func call[R amqp091.Method](ctx context.Context, c *Conn, number uint16, methods ...amqp091.Method) (reply R, err error) {
	defer c.bound(ctx, c.timeout)()
	m := methods[len(methods)-1]
	if m.ID() == amqp091.ChannelOpenID && number == channel {
		c.refused.Store(false)
	}
	var frames []byte
	for _, m := range methods {
		frames = m.AppendFrame(frames, number)
	}
	c.calling.Store(true)
	if err := c.write(frames); err != nil {
		return reply, err
	}
	select {
	case <-c.life.Done():
		return reply, context.Cause(c.life)
	case got := <-c.replies:
		switch got := got.(type) {
		case *amqp091.ChannelClose:
			refusal := &ServerError{amqp091.Code(got.ReplyCode), got.ReplyText}
			if c.idling.Load() { // either channel may be the closed one
				return reply, c.Abort(refusal)
			}
			c.refused.Store(true)
			_ = c.Send(ctx, &amqp091.ChannelCloseOk{}) // a failure affects the next call
			return reply, refusal
		case R:
			return got, nil
		}
		return reply, c.Abort(fmt.Errorf("the server answered %v with %v", m.ID(), got.ID()))
	}
}

// WithIdleConsumer calls do while a second channel has a consumer, which it ends by closing that channel.
// A delivery to the consumer, or any refusal, ends the connection.
func WithIdleConsumer(ctx context.Context, c *Conn, consume *amqp091.BasicConsume, do func() error) error {
	c.idling.Store(true)
	if _, err := call[*amqp091.ChannelOpenOk](ctx, c, idleChannel, &amqp091.ChannelOpen{}); err != nil {
		return err
	}
	if _, err := call[*amqp091.BasicQosOk](ctx, c, idleChannel, &amqp091.BasicQos{PrefetchCount: 1}); err != nil {
		return err
	}
	if _, err := call[*amqp091.BasicConsumeOk](ctx, c, idleChannel, consume); err != nil {
		return err
	}
	if err := do(); err != nil {
		return err
	}
	defer c.idling.Store(false)
	_, err := call[*amqp091.ChannelCloseOk](ctx, c, idleChannel, &amqp091.ChannelClose{ReplyCode: success})
	return err
}

// Publication is a message to publish.
type Publication struct {
	Exchange, RoutingKey string
	Mandatory            bool
	Properties           amqp091.PropertyBytes
	Body                 []byte
}

// Publish sends messages. It has no timeout, because a server with an alarm stops reading.
func (c *Conn) Publish(ctx context.Context, messages []Publication) error {
	defer c.bound(ctx, 0)()
	var b []byte
	for i := range messages {
		m := &messages[i]
		method := amqp091.BasicPublish{Exchange: []byte(m.Exchange), RoutingKey: []byte(m.RoutingKey),
			Mandatory: m.Mandatory}
		b = amqp091.AppendHeader(method.AppendFrame(b, channel), channel, uint64(len(m.Body)), m.Properties)
		for part := range slices.Chunk(m.Body, int(c.frameMax)-amqp091.FrameOverhead) {
			if b = amqp091.AppendBody(b, channel, part); len(b) >= writeChunk {
				if err := c.write(b); err != nil {
					return err
				}
				b = b[:0]
			}
		}
	}
	if len(b) == 0 {
		return nil
	}
	return c.write(b)
}

func (c *Conn) sendHeartbeats(every time.Duration) {
	ticker := time.NewTicker(every)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			_ = c.write(amqp091.AppendHeartbeat(nil)) // a failure ends life
		case <-c.life.Done():
			return
		}
	}
}

// Close closes the channel and the connection. If it returns nil, the server has processed
// everything that was sent. Handler.Admit must not block any more.
func (c *Conn) Close(ctx context.Context) error {
	if c.Blocked() { // the server is not reading
		_ = c.Abort(errClosed)
	}
	err := errChannelClosed
	if !c.refused.Load() { // closing a channel twice is a connection error
		_, err = Call[*amqp091.ChannelCloseOk](ctx, c, &amqp091.ChannelClose{ReplyCode: success})
	}
	_, _ = call[*amqp091.ConnectionCloseOk](ctx, c, 0, &amqp091.ConnectionClose{ReplyCode: success})
	_ = c.Abort(errClosed)
	c.work.Wait()
	return err
}
