package compat

import (
	"context"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/cmd/internal/test/proctest"
	"github.com/warrenmq/warren/protocol/native"
)

// table is an AMQP field table.
type table = map[string]any

// timeout bounds each wait for a node.
const timeout = 2 * time.Minute

var await = proctest.Poller{Timeout: timeout, Interval: 20 * time.Millisecond}.Await

// endpoint holds a node's addresses and the function that dials them.
type endpoint struct {
	native, amqp, http, mqtt string
	dial                     func(ctx context.Context, address string) (net.Conn, error)
}

// session is a client of one virtual host. Its methods fail the test on any error.
type session struct {
	t     *testing.T
	ctx   context.Context
	node  endpoint
	vhost string
	conn  *client.Connection
	ch    *client.Channel
}

func (e endpoint) connect(t *testing.T, vhost string) *session {
	t.Helper()
	return e.connectAs(t, vhost, "guest", "guest")
}

func (e endpoint) connectAs(t *testing.T, vhost, user, password string) *session {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	t.Cleanup(cancel)
	conn, err := client.Dial(ctx, []string{e.native}, client.WithDialer(e.dial), client.WithVhost(vhost),
		client.WithCredentials(user, password), client.WithHeartbeat(0))
	check(t, err)
	s := &session{t: t, ctx: ctx, node: e, vhost: vhost, conn: conn}
	t.Cleanup(s.close)
	s.ch, err = conn.Channel(ctx)
	check(t, err)
	return s
}

// close closes the connection. It ignores errors, because the node may have been killed.
func (s *session) close() { _ = s.conn.Close(s.ctx) }

func list[Row any](s *session, rows func(context.Context, string) ([]Row, error)) []Row {
	s.t.Helper()
	all, err := rows(s.ctx, "")
	check(s.t, err)
	return all
}

func (s *session) declare(q client.Queue) {
	s.t.Helper()
	_, err := s.ch.DeclareQueue(s.ctx, q)
	check(s.t, err)
}

// queue declares a durable queue and publishes a message with each id to it.
func (s *session) queue(name string, arguments table, ids ...string) {
	s.t.Helper()
	s.declare(client.Queue{Name: name, Durable: true, Arguments: arguments})
	for _, id := range ids {
		s.publish("", name, message(id, nil))
	}
}

func (s *session) hasQueue(name string) bool {
	for _, q := range list(s, s.conn.Queues) {
		if q.Name == name {
			return true
		}
	}
	return false
}

// exchange declares a durable exchange.
func (s *session) exchange(name, kind string, arguments table) {
	s.t.Helper()
	check(s.t, s.ch.DeclareExchange(s.ctx, client.Exchange{Name: name, Kind: kind, Durable: true, Arguments: arguments}))
}

// bind declares a plain durable queue and binds it.
func (s *session) bind(exchange, queue, key string, arguments table) {
	s.t.Helper()
	s.queue(queue, nil)
	check(s.t, s.ch.Bind(s.ctx, exchange, queue, key, arguments))
}

func message(id string, headers table) client.Message {
	return client.Message{MessageID: id, Headers: headers, Body: []byte("body of " + id)}
}

func (s *session) publish(exchange, key string, m client.Message) {
	s.t.Helper()
	_, err := s.ch.Publish(s.ctx, exchange, key, m)
	check(s.t, err)
}

// get waits for the next message of a queue and leaves it unacknowledged.
func (s *session) get(queue string) (d *client.Delivery) {
	s.t.Helper()
	await(s.t, "a message in "+queue, func() bool {
		var err error
		d, err = s.ch.Get(s.ctx, queue, false)
		check(s.t, err)
		return d != nil
	})
	return d
}

func (s *session) consume(queue string) *client.Consumer {
	s.t.Helper()
	consumer, err := s.ch.Consume(s.ctx, queue, client.ConsumeOptions{})
	check(s.t, err)
	return consumer
}

func (s *session) peek(queue string) (messages []client.Peeked) {
	s.t.Helper()
	check(s.t, s.conn.Peek(s.ctx, queue, client.Peek{Truncate: 4096}, func(m *client.Peeked) error {
		messages = append(messages, *m)
		return nil
	}))
	return messages
}

// ids returns the message ids in a queue, separated by spaces.
func (s *session) ids(queue string) string {
	s.t.Helper()
	var ids []string
	for _, m := range s.peek(queue) {
		ids = append(ids, m.MessageID)
	}
	return strings.Join(ids, " ")
}

func (s *session) expectIDs(queue, want string) {
	s.t.Helper()
	if got := s.ids(queue); got != want {
		s.t.Errorf("queue %s/%s holds [%s], want [%s]", s.vhost, queue, got, want)
	}
}

func (s *session) awaitIDs(queue, want string) {
	s.t.Helper()
	await(s.t, "["+want+"] in "+s.vhost+"/"+queue, func() bool { return s.ids(queue) == want })
}

// rawHead holds the request ID and channel for requests that bypass the Go client.
var rawHead = native.Head{RID: 3, Channel: 1}

// raw sends a request that the Go client cannot make and returns the response's payload. It uses a
// new connection, which stays open until the test ends.
func (s *session) raw(request native.Frame) (payload []byte) {
	s.t.Helper()
	conn, err := s.node.dial(s.ctx, s.node.native)
	check(s.t, err)
	s.t.Cleanup(func() { _ = conn.Close() })
	check(s.t, conn.SetDeadline(time.Now().Add(timeout)))
	responses := native.NewReader(conn, native.DefaultFrameMax)
	for _, frame := range []native.Frame{
		&native.Hello{Head: native.Head{RID: 1}, Version: native.ProtocolVersion, Vhost: s.vhost,
			Mechanism: "PLAIN", Response: []byte("\x00guest\x00guest")},
		&native.ChannelOpen{Head: native.Head{RID: 2, Channel: rawHead.Channel}},
		request,
	} {
		_, err := conn.Write(native.Append(nil, frame))
		check(s.t, err)
		for kind := frame.FrameType(); kind != frame.FrameType().Response(); {
			kind, payload, err = responses.Next()
			check(s.t, err)
		}
	}
	return payload
}

// produce publishes to the queue "producer" with a fixed producer id and the given sequence.
func (s *session) produce(sequence uint64, id string) (duplicate bool) {
	s.t.Helper()
	properties, err := native.AppendProperties(nil, &native.Properties{DeliveryMode: 2, MessageID: id})
	check(s.t, err)
	var ok native.PublishOK
	check(s.t, native.Decode(s.raw(&native.Publish{Head: rawHead, RoutingKey: "producer", Properties: properties,
		Body: message(id, nil).Body, Producer: []byte("producer of " + s.vhost), Sequence: sequence}), &ok))
	if ok.Code != native.OK || ok.Routed != 1 {
		s.t.Fatalf("publish with sequence %d: %+v", sequence, ok)
	}
	return ok.Duplicate
}
