package amqpclient

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/internal/format/reserved"
	"github.com/warrenmq/warren/broker/internal/format/spec"
	"github.com/warrenmq/warren/broker/internal/socket/netio"
	"github.com/warrenmq/warren/protocol/amqp091"
)

const (
	defaultFrameMax = 128 << 10
	// maxFrame limits received frames. It exceeds frame_max because servers do not split a content
	// header that a publisher with a larger frame_max sent.
	maxFrame = 1 << 20

	maxClusterName = 1024 // bytes
)

// Dialer opens connections.
type Dialer struct {
	Dial    func(ctx context.Context, address string) (net.Conn, error)
	Name    string // the connection_name that the server shows
	Version string
}

// Open connects, logs in and opens the channel. ctx bounds only these steps.
func (d Dialer) Open(ctx context.Context, u spec.URI, h Handler) (*Conn, error) {
	secure, err := tlsConfig(u)
	if err != nil {
		return nil, err
	}
	dialing, cancel := context.WithTimeout(ctx, u.Timeout)
	defer cancel()
	socket, err := d.Dial(dialing, u.Address)
	if err != nil {
		return nil, err
	}
	c := &Conn{socket: socket, stream: socket, timeout: u.Timeout, replies: make(chan amqp091.Method, 1),
		writing: make(chan struct{}, 1)}
	c.life, c.end = context.WithCancelCause(context.Background())
	if secure != nil {
		c.stream = tls.Client(socket, secure)
	}
	defer c.bound(ctx, u.Timeout)()
	input := netio.NewDeadlineReader(c.stream, func() {})
	r := &reader{frames: amqp091.NewReader(input, maxFrame), idling: &c.idling}
	heartbeat, err := d.handshake(c, r, u)
	if err != nil {
		return nil, explainName(c.Abort(err))
	}
	r.handler = h
	input.SetIdleTimeout(2*heartbeat + heartbeat/2)
	c.work.Go(func() { _ = c.Abort(c.read(r)) })
	c.work.Go(func() { c.sendHeartbeats(heartbeat / 2) })
	if _, err := Call[*amqp091.ChannelOpenOk](ctx, c, &amqp091.ChannelOpen{}); err != nil {
		_ = c.Abort(err)
		c.work.Wait()
		return nil, err
	}
	return c, nil
}

func (d Dialer) handshake(c *Conn, r *reader, u spec.URI) (heartbeat time.Duration, err error) {
	start, err := exchange[*amqp091.ConnectionStart](c, r, amqp091.ProtocolHeader[:])
	if _, violation := errors.AsType[*amqp091.Error](err); violation {
		return 0, errors.New("the server does not speak AMQP 0-9-1; check the port and the URI's scheme")
	} else if err != nil {
		return 0, err
	}
	property := func(name string) string {
		v, _ := start.ServerProperties.Lookup(name)
		text, _ := v.Text()
		return string(text)
	}
	if name := property("cluster_name"); len(name) <= maxClusterName {
		c.cluster = name
	}
	// Distributions of RabbitMQ change the product's name.
	if strings.HasPrefix(property("platform"), "Erlang") {
		c.rabbit = property("version")
	}
	c.warren = strings.HasPrefix(property("platform"), "Warren ")
	login, err := d.login(start, u)
	if err != nil {
		return 0, err
	}
	tune, err := exchange[*amqp091.ConnectionTune](c, r, login.AppendFrame(nil, 0))
	if refused, ok := errors.AsType[*ServerError](err); ok && u.Password != "" {
		refused.Text = strings.ReplaceAll(refused.Text, u.Password, "***")
	}
	if err != nil {
		return 0, fmt.Errorf("log in: %w", err)
	}
	c.frameMax = min(cmp.Or(u.FrameMax, defaultFrameMax), cmp.Or(tune.FrameMax, maxFrame), maxFrame)
	if c.frameMax < amqp091.MinFrameMax {
		return 0, fmt.Errorf("the server's frame_max of %d is too small", tune.FrameMax)
	}
	seconds := uint16(u.Heartbeat / time.Second)
	seconds = min(seconds, cmp.Or(tune.Heartbeat, seconds))
	channelMax := min(cmp.Or(tune.ChannelMax, idleChannel), idleChannel)
	b := (&amqp091.ConnectionTuneOk{ChannelMax: channelMax, FrameMax: c.frameMax, Heartbeat: seconds}).AppendFrame(nil, 0)
	b = (&amqp091.ConnectionOpen{VirtualHost: u.Vhost}).AppendFrame(b, 0)
	_, err = exchange[*amqp091.ConnectionOpenOk](c, r, b)
	return time.Duration(seconds) * time.Second, err
}

// exchange performs one step of the handshake.
func exchange[R amqp091.Method](c *Conn, r *reader, request []byte) (reply R, err error) {
	if _, err := c.stream.Write(request); err != nil {
		return reply, err
	}
	m, err := r.next()
	switch m := m.(type) {
	case nil:
		return reply, err
	case R:
		return m, nil
	case *amqp091.ConnectionClose:
		c.sendLast(&amqp091.ConnectionCloseOk{})
		return reply, &ServerError{amqp091.Code(m.ReplyCode), m.ReplyText}
	}
	return reply, unexpected(m)
}

func (d Dialer) login(start *amqp091.ConnectionStart, u spec.URI) (*amqp091.ConnectionStartOk, error) {
	offered := strings.Fields(start.Mechanisms)
	i := slices.IndexFunc(u.Mechanisms, func(m string) bool { return slices.Contains(offered, m) })
	if i < 0 {
		return nil, fmt.Errorf("the server offers the mechanisms %.100q; set auth_mechanism in the URI", start.Mechanisms)
	}
	properties, err := amqp091.AppendMap(nil, amqp091.Map{"product": "Warren", "version": d.Version,
		"connection_name": d.Name, "capabilities": amqp091.Map{"publisher_confirms": true, "basic.nack": true,
			"consumer_cancel_notify": true, "connection.blocked": true, "authentication_failure_close": true,
			reserved.Capability: true, reserved.UnseenCapability: true}})
	if err != nil {
		return nil, err
	}
	m := &amqp091.ConnectionStartOk{ClientProperties: properties, Mechanism: u.Mechanisms[i], Locale: "en_US"}
	user, password := u.Login()
	switch m.Mechanism {
	case "PLAIN":
		m.Response = "\x00" + user + "\x00" + password
	case "AMQPLAIN":
		var table []byte
		table, err = amqp091.AppendMap(nil, amqp091.Map{"LOGIN": user, "PASSWORD": password})
		m.Response = string(table)
	}
	return m, err
}
