package bench

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/url"
	"strconv"
	"sync/atomic"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/cmd/internal/host/poll"
)

// redialPause is the delay before retrying after every address has failed.
const redialPause = 20 * time.Millisecond

// AMQP drives any AMQP 0-9-1 broker through amqp091-go, RabbitMQ's Go client.
type AMQP struct {
	URLs []string // one AMQP URL per node; connections are spread over them
	// Quorum declares quorum queues, which RabbitMQ replicates. Warren replicates every queue.
	Quorum bool
	// CoalesceWrites buffers socket reads and writes, which lowers the client's CPU use. An
	// unmodified amqp091-go client makes a system call for every message.
	CoalesceWrites bool
	// AckEach makes consumers send one acknowledgement per message instead of cumulative ones.
	AckEach bool
	// TLS configures the connections to amqps URLs. If it is nil, each URL's parameters do.
	TLS *tls.Config
	// External logs in with the client certificate instead of the URL's user.
	External bool

	opened       atomic.Int64 // number of connections opened, which selects the next URL
	disconnected atomic.Int64 // publishers and consumers of the current run that had to reconnect
}

// countDisconnect records that a client has to reconnect. counted is that client's own flag.
func (a *AMQP) countDisconnect(counted *bool) {
	if !*counted {
		*counted = true
		a.disconnected.Add(1)
	}
}

// Addresses returns the HOST:PORT of each URL, or an error if a URL is invalid.
func (a *AMQP) Addresses() ([]string, error) {
	if len(a.URLs) == 0 {
		return nil, errors.New("no URL given")
	}
	var all []string
	for _, url := range a.URLs {
		u, err := amqp091.ParseURI(url)
		if err != nil {
			return nil, err
		}
		all = append(all, net.JoinHostPort(u.Host, strconv.Itoa(u.Port)))
	}
	return all, nil
}

// link is a connection and its only channel.
type link struct {
	conn *amqp091.Connection
	ch   *amqp091.Channel
}

// open tries the URLs in turn until a connection succeeds or the context is cancelled. Each call
// starts at the next URL. A refusal is permanent and is not retried.
func (a *AMQP) open(ctx context.Context, name string) (*link, error) {
	var last error
	first := int(a.opened.Add(1) - 1)
	for i := first; ; i++ {
		if err := ctx.Err(); err != nil {
			return nil, errors.Join(err, last)
		}
		l, err := a.openOne(ctx, name, a.URLs[i%len(a.URLs)])
		if err == nil {
			return l, nil
		}
		if isRefusal(err) {
			return nil, err
		}
		if ctx.Err() == nil {
			last = err
		}
		if (i-first+1)%len(a.URLs) == 0 {
			poll.Sleep(ctx, redialPause)
		}
	}
}

// wrap returns the socket, with buffering added if CoalesceWrites is set.
func (a *AMQP) wrap(socket net.Conn) net.Conn {
	if a.CoalesceWrites {
		return newCoalescingConn(socket, 0)
	}
	return socket
}

// Connect implements Connector.
func (a *AMQP) Connect(ctx context.Context, name string, node int) (disconnect func(), err error) {
	l, err := a.openOne(ctx, name, a.URLs[node%len(a.URLs)])
	if isRefusal(err) {
		return nil, fmt.Errorf("%w: %w", errRefused, err)
	} else if err != nil {
		return nil, err
	}
	return l.close, nil
}

// isRefusal reports whether the broker rejected the user or virtual host, or the client rejected
// the broker's certificate.
func isRefusal(err error) bool {
	var e *amqp091.Error
	return errors.As(err, &e) && (e.Code == amqp091.AccessRefused || e.Code == amqp091.NotAllowed) ||
		errors.As(err, new(*tls.CertificateVerificationError))
}

// takeOverTLS returns the TLS configuration for a URL, and a URL with which amqp091-go adds no TLS
// of its own. That puts write coalescing above TLS, where it also saves records. The configuration
// is nil, and the URL unchanged, unless the URL is amqps and TLS is set.
func (a *AMQP) takeOverTLS(given string) (*tls.Config, string) {
	uri, err := amqp091.ParseURI(given)
	if err != nil || uri.Scheme != "amqps" || a.TLS == nil {
		return nil, given
	}
	plain, err := url.Parse(given)
	if err != nil {
		return nil, given
	}
	plain.Scheme, plain.Host = "amqp", net.JoinHostPort(uri.Host, strconv.Itoa(uri.Port))
	config := a.TLS.Clone()
	config.ServerName = cmp.Or(config.ServerName, uri.Host)
	return config, plain.String()
}

func (a *AMQP) openOne(ctx context.Context, name, url string) (*link, error) {
	config := amqp091.Config{Properties: amqp091.NewConnectionProperties()}
	config.Properties.SetClientConnectionName(name)
	if a.External {
		config.SASL = []amqp091.Authentication{&amqp091.ExternalAuth{}}
	}
	secure, url := a.takeOverTLS(url)
	var socket net.Conn
	interrupt := func() bool { return true }
	config.Dial = func(network, address string) (net.Conn, error) {
		var dialer net.Dialer
		c, err := dialer.DialContext(ctx, network, address)
		if err != nil {
			return nil, err
		}
		if secure != nil {
			encrypted := tls.Client(c, secure)
			if err := encrypted.HandshakeContext(ctx); err != nil {
				_ = c.Close()
				return nil, err
			}
			c = encrypted
		}
		socket = a.wrap(c)
		interrupt = context.AfterFunc(ctx, func() { _ = socket.Close() })
		return socket, nil
	}
	conn, err := amqp091.DialConfig(url, config)
	if err != nil {
		interrupt()
		if socket != nil {
			_ = socket.Close()
		}
		return nil, err
	}
	l := &link{conn: conn}
	l.ch, err = conn.Channel()
	if !interrupt() && err == nil {
		err = ctx.Err()
	}
	if err != nil {
		l.close()
		return nil, err
	}
	return l, nil
}

// call runs client library calls, which take no context, and closes the connection to interrupt
// them if ctx is cancelled.
func (l *link) call(ctx context.Context, calls func() error) error {
	stop := context.AfterFunc(ctx, l.close)
	defer stop()
	if err := calls(); err != nil {
		return errors.Join(ctx.Err(), err)
	}
	return nil
}

// close closes the connection, waiting at most one second for the broker.
func (l *link) close() { _ = l.conn.CloseDeadline(time.Now().Add(time.Second)) }

// control opens a temporary connection, passes it to call and then closes it.
func (a *AMQP) control(ctx context.Context, call func(*link) error) error {
	l, err := a.open(ctx, "warren bench control")
	if err != nil {
		return err
	}
	defer l.close()
	return l.call(ctx, func() error { return call(l) })
}

// Declare implements Protocol. An existing queue is used as is, whatever its arguments. Queues are
// declared through the nodes in turn, because RabbitMQ places a queue's leader on the declaring
// node.
func (a *AMQP) Declare(ctx context.Context, t Topology) error {
	for _, queue := range t.Queues {
		if err := a.control(ctx, func(l *link) error { return a.declare(l, queue) }); err != nil {
			return err
		}
	}
	if t.Exchange == "" {
		return nil
	}
	return a.control(ctx, func(l *link) error {
		err := l.ch.ExchangeDeclare(t.Exchange, amqp091.ExchangeFanout, true, false, false, false, nil)
		for _, queue := range t.Queues {
			if err == nil {
				err = l.ch.QueueBind(queue, "", t.Exchange, false, nil)
			}
		}
		return err
	})
}

func (a *AMQP) declare(l *link, queue string) error {
	_, err := l.ch.QueueDeclarePassive(queue, true, false, false, false, nil)
	var missing *amqp091.Error
	if !errors.As(err, &missing) || missing.Code != amqp091.NotFound {
		return err
	}
	if l.ch, err = l.conn.Channel(); err != nil {
		return err
	}
	return a.declareDurable(l.ch, queue)
}

func (a *AMQP) declareDurable(ch *amqp091.Channel, queue string) error {
	var arguments amqp091.Table
	if a.Quorum {
		arguments = amqp091.Table{amqp091.QueueTypeArg: amqp091.QueueTypeQuorum}
	}
	_, err := ch.QueueDeclare(queue, true, false, false, false, arguments)
	return err
}

// Delete implements Protocol.
func (a *AMQP) Delete(ctx context.Context, t Topology) error {
	return a.control(ctx, func(l *link) error {
		for _, queue := range t.Queues {
			if _, err := l.ch.QueueDelete(queue, false, false, false); err != nil {
				return err
			}
		}
		if t.Exchange == "" {
			return nil
		}
		return l.ch.ExchangeDelete(t.Exchange, false, false)
	})
}
