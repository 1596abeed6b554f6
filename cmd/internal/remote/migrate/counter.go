package migrate

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/url"
	"strings"
	"sync"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

const (
	countChannels = 8  // passive declares in flight on one connection
	probeChannels = 32 // streams that are read at a time on one connection
	maxOpenVhosts = 32 // connections that stay open between counts
)

// depth is the state of a source queue at the moment of a passive declare.
type depth struct {
	copyState       // zero unless the queue is a stream
	ready     int64 // for a stream, what is left to copy: see streams.count
	consumers int
	missing   bool   // the queue does not exist
	denied    bool   // the user may not use the queue or its vhost
	refusal   string // why the source did not count the queue
}

// counter counts the source's queues over AMQP, with one connection per vhost.
type counter struct {
	address    url.URL // with credentials
	tls        *tls.Config
	timeout    time.Duration // for connecting, and for each response
	mechanisms []string      // values of auth_mechanism, best first
	open       map[string]*vhostConnection
}

type vhostConnection struct {
	*amqp.Connection
	socket   net.Conn
	channels [countChannels]*amqp.Channel // opened on demand
}

// errAMQP marks a failure of the AMQP connection to the source, after which a count can be retried.
var errAMQP = errors.New("AMQP")

func (c *counter) connect(ctx context.Context, vhost string) (*vhostConnection, error) {
	if conn := c.open[vhost]; conn != nil && !conn.IsClosed() {
		return conn, nil
	}
	if len(c.open) >= maxOpenVhosts {
		c.close()
	}
	socket, err := (&net.Dialer{Timeout: c.timeout}).DialContext(ctx, "tcp", c.address.Host)
	if err != nil {
		return nil, err
	}
	defer context.AfterFunc(ctx, func() { socket.Close() })()
	_ = socket.SetDeadline(time.Now().Add(c.timeout)) // cleared by the library after the handshake
	stream := socket
	if c.address.Scheme == "amqps" {
		config := new(tls.Config)
		if c.tls != nil {
			config = c.tls.Clone()
		}
		config.ServerName = cmp.Or(config.ServerName, c.address.Hostname())
		secure := tls.Client(socket, config)
		if err := secure.HandshakeContext(ctx); err != nil { // amqp.Open could hide the cause
			socket.Close()
			return nil, err
		}
		stream = secure
	}
	conn, err := amqp.Open(stream, amqp.Config{Vhost: vhost, Locale: "en_US", Heartbeat: 10 * time.Second,
		SASL:       c.logins(),
		Properties: amqp.Table{"connection_name": "warren migrate"}})
	if err != nil {
		socket.Close()
		return nil, err
	}
	if c.open == nil {
		c.open = map[string]*vhostConnection{}
	}
	c.open[vhost] = &vhostConnection{Connection: conn, socket: socket}
	return c.open[vhost], nil
}

func isExternal(mechanism string) bool { return strings.EqualFold(mechanism, "external") }

func (c *counter) logins() (list []amqp.Authentication) {
	user := c.address.User.Username()
	password, _ := c.address.User.Password()
	mechanisms := c.mechanisms
	if len(mechanisms) == 0 {
		mechanisms = []string{"plain", "amqplain"}
	}
	for _, name := range mechanisms {
		switch strings.ToLower(name) {
		case "external":
			list = append(list, &amqp.ExternalAuth{})
		case "amqplain":
			list = append(list, &amqp.AMQPlainAuth{Username: user, Password: password})
		default:
			list = append(list, &amqp.PlainAuth{Username: user, Password: password})
		}
	}
	return list
}

// clusterName returns the name that the broker announces to its clients, or "" if it has none.
func (c *counter) clusterName(ctx context.Context, vhost string) (string, error) {
	conn, err := c.connect(ctx, vhost)
	if err != nil {
		return "", err
	}
	name, _ := conn.Properties["cluster_name"].(string)
	return name, nil
}

// deniesVhost reports whether a connection failed because the user may not use the vhost. The
// library returns ErrVhost instead of the broker's reply if the socket closes first.
func deniesVhost(err error) bool {
	refused, ok := errors.AsType[*amqp.Error](err)
	return ok && (refused == amqp.ErrVhost || refused.Code == amqp.NotAllowed &&
		strings.HasPrefix(refused.Reason, "NOT_ALLOWED - access to vhost ") && !strings.HasSuffix(refused.Reason, ") is reached"))
}

// count returns the depths of queues.
func (c *counter) count(ctx context.Context, queues []queueID) (map[queueID]depth, error) {
	byVhost := map[string][]string{}
	for _, id := range queues {
		byVhost[id.Vhost] = append(byVhost[id.Vhost], id.Name)
	}
	all := make(map[queueID]depth, len(queues))
	for vhost, names := range byVhost {
		depths := make([]depth, len(names))
		conn, err := c.connect(ctx, vhost)
		if err == nil {
			err = conn.count(ctx, names, depths, c.timeout)
		}
		if err != nil && !deniesVhost(err) {
			return nil, fmt.Errorf("%w at %s: %w", errAMQP, c.address.Host, err)
		}
		for i, name := range names {
			if err != nil {
				depths[i].denied = true
				depths[i].refusal = fmt.Sprintf("user %q has no access to the vhost at the source; grant "+
					"it with rabbitmqctl set_permissions", c.address.User.Username())
			}
			all[queueID{vhost, name}] = depths[i]
		}
	}
	return all, nil
}

// count fills depths with those of the named queues. It closes the connection if the broker is
// silent for longer than timeout.
func (v *vhostConnection) count(ctx context.Context, names []string, depths []depth, timeout time.Duration) error {
	abort := func() { v.socket.Close() }
	defer context.AfterFunc(ctx, abort)()
	silence := time.AfterFunc(timeout, abort)
	defer silence.Stop()
	var workers sync.WaitGroup
	var errs [countChannels]error
	for w := range min(countChannels, len(names)) {
		workers.Go(func() {
			for i := w; i < len(names) && errs[w] == nil; i += countChannels {
				depths[i], errs[w] = v.declare(w, names[i])
				silence.Reset(timeout)
			}
		})
	}
	workers.Wait()
	for _, err := range errs {
		if err != nil {
			abort()
			return err
		}
	}
	return nil
}

func (v *vhostConnection) declare(channel int, name string) (d depth, err error) {
	if ch := v.channels[channel]; ch == nil || ch.IsClosed() {
		if v.channels[channel], err = v.Channel(); err != nil {
			return d, err
		}
	}
	q, err := v.channels[channel].QueueDeclarePassive(name, false, false, false, false, nil)
	refused, ok := errors.AsType[*amqp.Error](err)
	switch {
	case !ok || !refused.Server || !refused.Recover: // not a channel exception
		return depth{ready: int64(q.Messages), consumers: q.Consumers}, err
	case strings.HasPrefix(refused.Reason, "NOT_FOUND - no queue"): // RabbitMQ also replies 404 if its node is down
		return depth{missing: true}, nil
	}
	return depth{denied: refused.Code == amqp.AccessRefused, refusal: countRefused + refused.Reason}, nil
}

const countRefused = "the source refused to count the queue: "

func (c *counter) close() {
	for _, conn := range c.open {
		_ = conn.CloseDeadline(time.Now().Add(c.timeout))
		conn.socket.Close()
	}
	clear(c.open)
}
