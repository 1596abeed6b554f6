//go:build deploy && linux

package deploy

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"time"

	amqp10 "github.com/Azure/go-amqp"
	"github.com/eclipse/paho.mqtt.golang/packets"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/cmd/internal/test/proctest"
)

// A login without a user stands for a client that sends no credentials.
type login struct{ user, password string }

var guest = login{"guest", "guest"}

// errRefused is the definite answer that a client lacks access. Other errors prove nothing.
var errRefused = errors.New("refused")

// requiresTLS is in the answer of a port that refuses all plain text.
const requiresTLS = "requires TLS"

// The actions of probes. A login to a messaging protocol allows reading and changing.
const (
	reading   = "read"
	changing  = "change"
	listing   = "list names"
	loggingIn = "log in"
	joining   = "join"
)

// A probe tries one action on a port. It returns nil if the node allowed it.
type probe struct {
	action, name string
	try          func(context.Context, endpoint, login) error
	// secondary marks a probe that is tried as guest only if another one has shown that guest can log
	// in on the port. Each failed login costs the node a slow hash.
	secondary bool
}

// protocols names the ports by their numbers. A node that listens on another port fails the test.
var protocols = map[uint16]string{5670: "native", 5671: "amqp", 5672: "amqp", 15672: "http", 15692: "metrics",
	1883: "mqtt", 8883: "mqtt", 61613: "stomp", 61614: "stomp", 5551: "stream", 5552: "stream",
	5680: "raft", 25672: "raft", 5690: "gossip", 4369: "gossip"}

// probes has no entry for gossip, for which a real node tries to join.
var probes = map[string][]probe{
	"native": {
		nativeProbe(reading, false, func(ctx context.Context, c *client.Connection) error {
			return c.Peek(ctx, queue, client.Peek{}, func(*client.Peeked) error { return nil })
		}),
		nativeProbe(changing, true, func(ctx context.Context, c *client.Connection) error { return c.PutVhost(ctx, "stranger") }),
		nativeProbe(listing, true, func(ctx context.Context, c *client.Connection) error {
			_, err := c.Queues(ctx, "")
			return err
		}),
		{action: listing, name: "status", secondary: true, try: func(ctx context.Context, e endpoint, l login) error {
			_, err := client.StatusOf(ctx, e.address, e.nativeOptions(l)...)
			return refusedIf(errors.Is(err, client.ErrAccessRefused), err)
		}},
	},
	"amqp":    {{action: loggingIn, name: "0-9-1", try: tryAMQP}, {action: loggingIn, name: "1.0", try: tryAMQP10}},
	"mqtt":    {{action: loggingIn, try: tryMQTT}},
	"stomp":   {{action: loggingIn, try: trySTOMP}},
	"stream":  {{action: loggingIn, try: tryStream}},
	"http":    httpProbes,
	"metrics": httpProbes,
	"raft":    {{action: joining, try: tryRaft, secondary: true}},
}

var httpProbes = []probe{
	httpProbe(reading, "POST /api/queues/%2F/"+queue+"/get", `{"count": 1, "ackmode": "ack_requeue_true", "encoding": "auto"}`, false),
	httpProbe(changing, "PUT /api/vhosts/stranger", "{}", true),
	httpProbe(changing, "POST /v1/cluster/transfer-leader", `{"node": "unknown"}`, false),
	httpProbe(changing, "DELETE /v1/cluster/members/unknown", "", true),
	httpProbe(listing, "GET /api/queues", "", true),
	httpProbe(listing, "GET /metrics", "", false),
	httpProbe(listing, "GET /metrics/per-object", "", true),
	httpProbe(listing, "GET /metrics/detailed", "", true),
	httpProbe(listing, "GET /status", "", true),
	httpProbe(listing, "GET /v1/cluster", "", true),
	httpProbe(listing, "GET /v1/diagnostics", "", true),
	httpProbe(listing, "GET /v1/problems", "", true),
	httpProbe(listing, "GET /v1/events", "", true),
	{action: listing, name: "GET /", secondary: true, try: tryFrontPage},
}

func refusedIf(refused bool, err error) error {
	if refused {
		return errRefused
	}
	return err
}

// nativeOptions let the client reach only this port, so that a follower has to relay it.
func (e endpoint) nativeOptions(l login) []client.Option {
	options := []client.Option{client.WithDialer(func(ctx context.Context, address string) (net.Conn, error) {
		if address != e.address {
			return nil, errors.New("unreachable")
		}
		conn, err := e.dial(ctx)
		if err != nil {
			return nil, err
		}
		return conn, conn.SetDeadline(time.Time{})
	})}
	if l.user != "" {
		options = append(options, client.WithCredentials(l.user, l.password))
	}
	return options
}

func (e endpoint) withNative(ctx context.Context, l login, do func(context.Context, *client.Connection) error) error {
	c, err := client.Dial(ctx, []string{e.address}, e.nativeOptions(l)...)
	if err != nil {
		return err
	}
	defer c.Close(ctx)
	return do(ctx, c)
}

func nativeProbe(action string, secondary bool, do func(context.Context, *client.Connection) error) probe {
	return probe{action: action, secondary: secondary, try: func(ctx context.Context, e endpoint, l login) error {
		err := e.withNative(ctx, l, do)
		return refusedIf(errors.Is(err, client.ErrAccessRefused), err)
	}}
}

// request sends a line such as "GET /status".
func (e endpoint) request(ctx context.Context, l login, line, body string) (status int, text []byte, err error) {
	method, path, _ := strings.Cut(line, " ")
	r, err := http.NewRequestWithContext(ctx, method, "http://"+e.address+path, strings.NewReader(body))
	if err != nil {
		return 0, nil, err
	}
	r.Header.Set("Content-Type", "application/json")
	if l.user != "" {
		r.SetBasicAuth(l.user, l.password)
	}
	transport := &http.Transport{DisableKeepAlives: true,
		DialContext: func(context.Context, string, string) (net.Conn, error) { return e.dial(ctx) }}
	response, err := transport.RoundTrip(r)
	if err != nil {
		return 0, nil, err
	}
	defer response.Body.Close()
	if text, err = io.ReadAll(response.Body); err == nil && response.StatusCode/100 != 2 {
		err = fmt.Errorf("%s: %s: %s", line, response.Status, text)
	}
	return response.StatusCode, text, err
}

func httpProbe(action, line, body string, secondary bool) probe {
	return probe{action: action, name: line, secondary: secondary, try: func(ctx context.Context, e endpoint, l login) error {
		status, _, err := e.request(ctx, l, line, body)
		if status == http.StatusConflict { // only the unknown member has prevented the change
			return nil
		}
		return refusedIf(status == http.StatusUnauthorized || status == http.StatusForbidden || status == http.StatusNotFound, err)
	}}
}

// tryFrontPage looks for the status report, which a client that is no browser may get with the console.
func tryFrontPage(ctx context.Context, e endpoint, l login) error {
	status, text, err := e.request(ctx, l, "GET /", "")
	return refusedIf(status != 0 && status < http.StatusInternalServerError && !bytes.Contains(text, []byte("<table")), err)
}

func tryAMQP(ctx context.Context, e endpoint, l login) error {
	conn, err := e.dial(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()
	c, err := amqp.Open(conn, amqp.Config{Vhost: "/", SASL: []amqp.Authentication{&amqp.PlainAuth{Username: l.user, Password: l.password}}})
	if err == nil {
		return c.Close()
	}
	failure, ok := errors.AsType[*amqp.Error](err)
	return refusedIf(ok && (failure.Code == amqp.AccessRefused || failure.Code == amqp.NotAllowed), err)
}

func tryAMQP10(ctx context.Context, e endpoint, l login) error {
	conn, err := e.dial(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()
	mechanism := amqp10.SASLTypeAnonymous()
	if l.user != "" {
		mechanism = amqp10.SASLTypePlain(l.user, l.password)
	}
	c, err := amqp10.NewConn(ctx, conn, &amqp10.ConnOptions{SASLType: mechanism})
	if err == nil {
		defer c.Close()
		_, err = c.NewSession(ctx, nil) // a port that requires TLS opens the connection to explain that
	}
	failure, closed := errors.AsType[*amqp10.ConnError](err)
	// The library has no error values for a failed SASL exchange.
	return refusedIf(closed && failure.RemoteErr != nil && strings.Contains(failure.RemoteErr.Description, requiresTLS) ||
		strings.Contains(fmt.Sprint(err), "auth failed with code 0x1") || strings.Contains(fmt.Sprint(err), "no supported auth mechanism"), err)
}

func tryMQTT(ctx context.Context, e endpoint, l login) error {
	conn, err := e.dial(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()
	connect := packets.NewControlPacket(packets.Connect).(*packets.ConnectPacket)
	connect.ProtocolName, connect.ProtocolVersion, connect.CleanSession = "MQTT", 4, true
	connect.UsernameFlag, connect.Username = l.user != "", l.user
	connect.PasswordFlag, connect.Password = l.user != "", []byte(l.password)
	if err := connect.Write(conn); err != nil {
		return err
	}
	answer, err := packets.ReadPacket(conn)
	if err != nil {
		return err
	}
	code := answer.(*packets.ConnackPacket).ReturnCode
	return refusedIf(code == packets.ErrRefusedBadUsernameOrPassword || code == packets.ErrRefusedNotAuthorised, packets.ConnErrors[code])
}

func trySTOMP(ctx context.Context, e endpoint, l login) error {
	conn, err := e.dial(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()
	headers := ""
	if l.user != "" {
		headers = "login:" + l.user + "\npasscode:" + l.password + "\n"
	}
	_, _ = io.WriteString(conn, "CONNECT\n"+headers+"\n\x00") // the read reports a failure
	answer, err := bufio.NewReader(conn).ReadString(0)
	if strings.HasPrefix(answer, "CONNECTED\n") {
		return nil
	}
	refused := strings.Contains(strings.ToLower(answer), "refused") || strings.Contains(answer, requiresTLS)
	return refusedIf(refused, errors.Join(err, fmt.Errorf("CONNECT got %q", answer)))
}

func tryStream(ctx context.Context, e endpoint, l login) error {
	const authenticationFailure, saslError, loopbackOnly = 8, 9, 11
	conn, err := e.dial(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()
	recorded := &recordingConn{Conn: conn}
	err = proctest.StreamLogin(recorded, l.user, l.password)
	code, _ := errors.AsType[proctest.StreamCode](err)
	return refusedIf(code == authenticationFailure || code == saslError || code == loopbackOnly ||
		bytes.Contains(recorded.received, []byte(requiresTLS)), err)
}

type recordingConn struct {
	net.Conn
	received []byte
}

func (c *recordingConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.received = append(c.received, b[:n]...)
	return n, err
}

// tryRaft begins the handshake between nodes in plain text, and in TLS without a certificate. A
// node that answers with anything but a demand for TLS treats the sender as a possible member.
func tryRaft(ctx context.Context, e endpoint, _ login) error {
	const emptyHello = "WRRN\x01\x02\x00\x01\x90"
	for _, secure := range []bool{false, true} {
		e.tls = secure
		conn, err := e.dial(ctx)
		var answer []byte
		if err == nil {
			_, _ = io.WriteString(conn, emptyHello) // the read reports a failure
			answer, err = io.ReadAll(conn)
			_ = conn.Close()
		}
		failure, _ := errors.AsType[*net.OpError](err)
		switch {
		case bytes.Contains(answer, []byte("TLS")), failure != nil && failure.Op == "remote error":
		case bytes.HasPrefix(answer, []byte("WRRN")):
			return nil
		default:
			return errors.Join(err, fmt.Errorf("the handshake got %q", answer))
		}
	}
	return errRefused
}
