package clients

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/cmd/internal/host/poll"
)

// AMQP opens AMQP 0-9-1 sessions with RabbitMQ's Go client.
type AMQP struct {
	Dial Dial
	URLs []string    // one per node; sessions use them in turn
	TLS  *tls.Config // for amqps URLs; if nil, their parameters apply
	// Heartbeat is the heartbeat interval. The client closes the connection after three missed
	// heartbeats.
	Heartbeat time.Duration
	External  bool // the broker is not necessarily Warren

	opened atomic.Int64 // counts connections, to pick the next URL
}

func (*AMQP) String() string { return "amqp" }

// loginTimeout limits the handshake, because a node without a leader keeps clients waiting.
const loginTimeout = 5 * time.Second

// Open implements Protocol. Each call tries a different node first.
func (a *AMQP) Open(ctx context.Context, name string, settled func(*Delivery, Disposition)) (Session, error) {
	for i := int(a.opened.Add(1)); ; i++ {
		s, err := a.login(ctx, name, a.URLs[i%len(a.URLs)])
		if err == nil {
			s.settled = settled
			return s, nil
		}
		if !poll.Sleep(ctx, redialPause) {
			return nil, errors.Join(ctx.Err(), err)
		}
	}
}

// Try logs in to the next node once and disconnects.
func (a *AMQP) Try(ctx context.Context) error {
	s, err := a.login(ctx, "login check", a.URLs[int(a.opened.Add(1))%len(a.URLs)])
	if err == nil {
		s.Close(ctx)
	}
	return err
}

var errURL = errors.New("invalid URL")

// IsPermanent reports whether an error from Try makes retrying pointless: the URL is invalid, the
// host does not exist, the broker's certificate is not trusted, or the broker denies access.
func IsPermanent(err error) bool {
	var host *net.DNSError
	var e *amqp091.Error
	return errors.Is(err, errURL) || errors.As(err, &host) && host.IsNotFound ||
		errors.As(err, new(*tls.CertificateVerificationError)) ||
		errors.As(err, &e) && (e.Code == amqp091.AccessRefused || e.Code == amqp091.NotAllowed)
}

func (a *AMQP) login(ctx context.Context, name, url string) (*amqp, error) {
	if _, err := amqp091.ParseURI(url); err != nil {
		return nil, fmt.Errorf("%w: %w", errURL, err)
	}
	ctx, cancel := context.WithTimeout(ctx, loginTimeout)
	defer cancel()
	s := &amqp{external: a.External, channels: map[purpose]channel{}}
	properties := amqp091.NewConnectionProperties()
	properties.SetClientConnectionName(name)
	interrupt := func() bool { return true }
	// The client library sets the server name in the TLS configuration, so it gets a copy.
	config := amqp091.Config{Properties: properties, Heartbeat: a.Heartbeat, TLSClientConfig: a.TLS.Clone()}
	config.Dial = func(network, address string) (net.Conn, error) {
		c, err := a.Dial(ctx, network, address)
		if err == nil {
			s.socket, s.opened = c, time.Now()
			interrupt = context.AfterFunc(ctx, func() { _ = c.Close() })
		}
		return c, err
	}
	conn, err := amqp091.DialConfig(url, config)
	if !interrupt() {
		err = ctx.Err() // the client library reports an interrupted handshake as a wrong password
	}
	if err != nil {
		if s.socket != nil {
			_ = s.socket.Close()
		}
		return nil, err
	}
	s.conn, s.ended = conn, conn.NotifyClose(make(chan *amqp091.Error, 1))
	return s, nil
}

// purpose selects one of a session's channels. Each purpose has its own, so that a channel error
// affects only one kind of operation.
type purpose int

const (
	forTopology purpose = iota
	forPublishing
	forConsuming
	forTransactions
)

// amqp is a Session on a single AMQP connection.
type amqp struct {
	conn     *amqp091.Connection
	ended    <-chan *amqp091.Error // receives the connection error; closed by a clean close
	socket   net.Conn
	opened   time.Time
	settled  func(*Delivery, Disposition)
	external bool

	mu       sync.Mutex // guards the fields below
	channels map[purpose]channel
	sent     []settlement // acknowledgements and rejections that the broker may not have applied yet
}

// channel is an AMQP channel together with its close notification.
type channel struct {
	*amqp091.Channel
	session *amqp
	// ended receives one error if the broker or the network closed the channel, and is then closed.
	ended <-chan *amqp091.Error
}

// closeError returns the error that closed the channel, unless a cluster fault explains it. Closing
// the channel is an AMQP broker's only way to report an invalid publish or acknowledgement. Only
// the first caller gets the error.
func (c channel) closeError() error {
	if c.IsClosed() {
		if e := <-c.ended; e != nil {
			return c.session.unexpected(e)
		}
	}
	return nil
}

type settlement struct {
	d   *Delivery
	how Disposition
}

// unexpected returns err, or nil if a cluster fault can explain it. Faults explain a lost
// connection and CONNECTION_FORCED, which the broker sends when the leader changes or is missing.
// They explain INTERNAL_ERROR only from another broker, or for a corrupt queue that Warren has not
// repaired yet.
func (s *amqp) unexpected(err error) error {
	var e *amqp091.Error
	switch {
	case err == nil || !errors.As(err, &e) || !e.Server || e.Code == amqp091.ConnectionForced:
		return nil
	case e.Code == amqp091.InternalError && (s.external || strings.Contains(e.Reason, "' is corrupt: ")):
		return nil
	}
	return err
}

// channel returns the open channel for a purpose, opening one if necessary. If the broker closed
// the previous consuming channel with an unexpected error, channel returns that error.
func (s *amqp) channel(p purpose, prepare func(*amqp091.Channel) error) (channel, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if last := s.channels[p]; last.Channel != nil {
		if !last.IsClosed() {
			return last, nil
		}
		// Only the consuming channel's error is still unreported. On the other channels, the call
		// that failed has already returned it.
		if err := last.closeError(); err != nil && p == forConsuming {
			return channel{}, err
		}
	}
	ch, err := s.conn.Channel()
	if err == nil && prepare != nil {
		err = prepare(ch)
	}
	if err != nil {
		return channel{}, err
	}
	s.channels[p] = channel{ch, s, ch.NotifyClose(make(chan *amqp091.Error, 1))}
	return s.channels[p], nil
}

// change runs call on the channel reserved for changing queues, exchanges and bindings. The client
// library takes no context, so change interrupts it by closing the socket when ctx is done.
func (s *amqp) change(ctx context.Context, call func(*amqp091.Channel) error) (bool, error) {
	defer context.AfterFunc(ctx, s.Break)()
	ch, err := s.channel(forTopology, nil)
	if err == nil {
		err = call(ch.Channel)
	}
	return err == nil, s.unexpected(err)
}

func (s *amqp) DeclareQueue(ctx context.Context, q Queue) (messages int, done bool, err error) {
	done, err = s.change(ctx, func(ch *amqp091.Channel) error {
		state, err := ch.QueueDeclare(q.Name, !q.Exclusive, q.AutoDelete, q.Exclusive, false, q.Arguments)
		messages = state.Messages
		return err
	})
	return messages, done, err
}

func (s *amqp) DeclareExchange(ctx context.Context, name, kind string, arguments map[string]any) (bool, error) {
	return s.change(ctx, func(ch *amqp091.Channel) error {
		return ch.ExchangeDeclare(name, kind, true, false, false, false, arguments)
	})
}

func (s *amqp) Bind(ctx context.Context, exchange, queue, key string) (bool, error) {
	return s.change(ctx, func(ch *amqp091.Channel) error { return ch.QueueBind(queue, key, exchange, false, nil) })
}

func (s *amqp) Unbind(ctx context.Context, exchange, queue, key string) (bool, error) {
	return s.change(ctx, func(ch *amqp091.Channel) error { return ch.QueueUnbind(queue, key, exchange, nil) })
}

func (s *amqp) DeleteExchange(ctx context.Context, name string) (bool, error) {
	return s.change(ctx, func(ch *amqp091.Channel) error { return ch.ExchangeDelete(name, false, false) })
}

func (s *amqp) Purge(ctx context.Context, queue string) (bool, error) {
	return s.change(ctx, func(ch *amqp091.Channel) error { _, err := ch.QueuePurge(queue, false); return err })
}

func (s *amqp) DeleteQueue(ctx context.Context, queue string) (bool, error) {
	return s.change(ctx, func(ch *amqp091.Channel) error { _, err := ch.QueueDelete(queue, false, false, false); return err })
}

func (s *amqp) Break() { _ = s.socket.Close() }

// Close implements Session. The broker applies all earlier acknowledgements before it sends
// connection.close-ok.
func (s *amqp) Close(ctx context.Context) {
	limit, ok := ctx.Deadline()
	if !ok {
		limit = time.Now().Add(loginTimeout)
	}
	stop := context.AfterFunc(ctx, s.Break)
	defer stop()
	if err := s.conn.CloseDeadline(limit); err != nil || s.settled == nil {
		_ = s.socket.Close()
		return
	}
	if err := <-s.ended; err != nil { // the broker closed first, which CloseDeadline may report as success
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, sent := range s.sent {
		s.settled(sent.d, sent.how)
	}
}
