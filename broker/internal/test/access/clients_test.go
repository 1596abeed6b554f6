package access

import (
	"errors"
	"net"
	"os"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/amqp/amqptest"
	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/protocol/amqp091"
	"github.com/warrenmq/warren/protocol/native"
)

// outcome is the reply to a request of either protocol. The code is 0 for success.
type outcome struct {
	code native.Code
	text string
}

// client is an open connection of either protocol.
type client interface {
	// knows reports whether the protocol has the request.
	knows(r *request) bool
	// hold fetches a message from a queue as the channel's delivery 1.
	hold(queue string)
	// finish sends a request, closes and reopens the channel, and returns the first refusal.
	finish(r *request) outcome
	close()
}

// nativeClient is a frame-level native connection that uses channel 1.
type nativeClient struct {
	t      *testing.T
	conn   net.Conn
	reader *native.Reader
	rid    uint64
	pushed []frame // unsolicited frames that were received while waiting for responses
}

type frame struct {
	kind    native.Type
	payload []byte
}

// hello logs in, anonymously if user is "".
func (c *testCluster) hello(via *nodetest.Node, user, vhost string) (*nativeClient, outcome) {
	c.t.Helper()
	conn := c.Dial(via.NativeAddr())
	n := &nativeClient{t: c.t, conn: conn, reader: native.NewReader(conn, native.DefaultFrameMax)}
	h := &native.Hello{Version: native.ProtocolVersion, Vhost: vhost, Mechanism: "ANONYMOUS"}
	if user != "" {
		h.Mechanism, h.Response = "PLAIN", []byte(plain(user))
	}
	return n, n.call(h)
}

func plain(user string) string { return "\x00" + user + "\x00" + password }

// tryNative logs in on the leader and opens the channel.
func (c *testCluster) tryNative(user, vhost string) (*nativeClient, outcome) {
	c.t.Helper()
	n, o := c.hello(c.leader, user, vhost)
	if o.code == native.OK {
		o = n.call(&native.ChannelOpen{})
	}
	return n, o
}

func (c *testCluster) openNative(user, vhost string) *nativeClient {
	c.t.Helper()
	n, o := c.tryNative(user, vhost)
	if o.code != native.OK {
		c.t.Fatalf("%q cannot open vhost %q: %v", user, vhost, o)
	}
	return n
}

// send sets the heads of requests and writes them at once. It returns the first one's ID.
func (n *nativeClient) send(requests ...native.Frame) (first uint64) {
	var b []byte
	first = n.rid + 1
	for _, f := range requests {
		n.rid++
		head := native.Head{RID: n.rid, Channel: 1}
		reflect.ValueOf(f).Elem().FieldByName("Head").Set(reflect.ValueOf(head))
		b = native.Append(b, f)
	}
	_, _ = n.conn.Write(b) // a closed connection shows when reading
	return first
}

// read returns the next frame. It reports false once the broker has closed the connection.
func (n *nativeClient) read() (frame, bool) {
	n.t.Helper()
	_ = n.conn.SetReadDeadline(time.Now().Add(nodetest.Timeout))
	kind, payload, err := n.reader.Next()
	if errors.Is(err, os.ErrDeadlineExceeded) {
		n.t.Fatal("timed out waiting for a native frame")
	}
	return frame{kind, payload}, err == nil
}

// response returns the next response and its payload.
func (n *nativeClient) response() (r native.Reply, payload []byte) {
	n.t.Helper()
	for {
		f, open := n.read()
		if !open {
			n.t.Fatal("the broker closed the native connection")
		}
		if !f.kind.IsResponse() {
			n.pushed = append(n.pushed, f)
			continue
		}
		if err := native.DecodeReply(f.kind, f.payload, &r); err != nil {
			n.t.Fatal(err)
		}
		return r, f.payload
	}
}

// call sends requests one by one until one is refused. A move that skips a message for lack of
// permission counts as refused.
func (n *nativeClient) call(requests ...native.Frame) outcome {
	n.t.Helper()
	for _, f := range requests {
		n.send(f)
		if f.FrameType() == native.TypeHeartbeat {
			continue
		}
		r, payload := n.response()
		if r.Code != native.OK {
			return outcome{r.Code, r.Message}
		}
		if f.FrameType() == native.TypeMove {
			var moved native.MoveOK
			n.decode(payload, &moved)
			if moved.Moved == 0 && strings.Contains(moved.Reason, "ACCESS_REFUSED") {
				return outcome{native.AccessRefused, moved.Reason}
			}
		}
	}
	return outcome{}
}

func (n *nativeClient) decode(payload []byte, into native.Frame) {
	n.t.Helper()
	if err := native.Decode(payload, into); err != nil {
		n.t.Fatal(err)
	}
}

func (n *nativeClient) must(requests ...native.Frame) {
	n.t.Helper()
	n.expect(native.OK, requests...)
}

func (n *nativeClient) expect(code native.Code, requests ...native.Frame) {
	n.t.Helper()
	for _, f := range requests {
		if o := n.call(f); o.code != code {
			n.t.Fatalf("%s %.200v: got %v, want code %d", f.FrameType(), f, o, code)
		}
	}
}

// takePushed makes a round trip and returns the unsolicited frames since the last call.
func (n *nativeClient) takePushed() (frames []frame) {
	n.t.Helper()
	n.must(&native.Qos{})
	frames, n.pushed = n.pushed, nil
	return frames
}

// expectClosed waits for the broker to close the connection.
func (n *nativeClient) expectClosed() {
	n.t.Helper()
	for open := true; open; {
		_, open = n.read()
	}
}

func (n *nativeClient) knows(r *request) bool { return r.native != nil }

func (n *nativeClient) hold(queue string) {
	n.t.Helper()
	n.must(&native.Get{Queue: queue})
}

func (n *nativeClient) finish(r *request) outcome {
	n.t.Helper()
	o := n.call(r.native...)
	n.must(&native.ChannelClose{}, &native.ChannelOpen{})
	n.pushed = nil
	return o
}

func (n *nativeClient) close() { _ = n.conn.Close() }

// amqpClient is a frame-level AMQP connection that uses channel 1.
type amqpClient struct{ *amqptest.Channel }

// tryAMQP logs in and opens a vhost and the channel.
func (c *testCluster) tryAMQP(via *nodetest.Node, user, vhost string) (amqpClient, outcome) {
	c.t.Helper()
	conn := amqptest.On(c.t, c.Dial(via.AMQPAddr()))
	conn.Start()
	conn.SendStartOk(amqptest.Options{Response: plain(user)})
	m := conn.Next(0).Method
	if tune, ok := m.(*amqp091.ConnectionTune); ok {
		conn.FrameMax = tune.FrameMax
		conn.Send(0, &amqp091.ConnectionTuneOk{ChannelMax: tune.ChannelMax, FrameMax: tune.FrameMax},
			&amqp091.ConnectionOpen{VirtualHost: vhost})
		m = conn.Next(0).Method
	}
	if refusal, ok := m.(*amqp091.ConnectionClose); ok {
		conn.Cut()
		return amqpClient{}, outcome{refusal.ReplyCode, refusal.ReplyText}
	}
	return amqpClient{conn.Channel(1)}, outcome{}
}

func (c *testCluster) openAMQP(via *nodetest.Node, user string) amqpClient {
	c.t.Helper()
	a, o := c.tryAMQP(via, user, home)
	if o.code != native.OK {
		c.t.Fatalf("%q cannot open vhost %q: %v", user, home, o)
	}
	return a
}

// message is a basic.publish with its content.
type message struct {
	*amqp091.BasicPublish
	properties, body []byte
}

func (m message) AppendFrame(b []byte, channel uint16) []byte {
	b = m.BasicPublish.AppendFrame(b, channel)
	return amqp091.AppendContent(b, channel, m.properties, m.body, 64<<10)
}

// call sends methods and returns the exception that they cause, if any. The channel is open
// afterwards.
func (a amqpClient) call(methods ...amqp091.Method) outcome {
	a.T.Helper()
	if methods[0].ID().Class() == amqp091.ConnectionOpenID.Class() {
		a.Conn.Send(0, methods...)
		a.Conn.Expect(0, methods[0].ID()+1)
		return outcome{}
	}
	// Publishes and acknowledgements have no reply, so a round trip follows.
	a.Send(append(methods[:len(methods):len(methods)], &amqp091.ChannelFlow{Active: true})...)
	for {
		switch m := a.Next().Method.(type) {
		case *amqp091.ChannelFlowOk:
			return outcome{}
		case *amqp091.ChannelClose:
			a.Send(&amqp091.ChannelCloseOk{})
			a.Reopen()
			return outcome{m.ReplyCode, m.ReplyText}
		}
	}
}

func (a amqpClient) expect(code native.Code, methods ...amqp091.Method) {
	a.T.Helper()
	if o := a.call(methods...); o.code != code {
		a.T.Fatalf("%s: got %v, want code %d", methods[0].ID(), o, code)
	}
}

func (a amqpClient) knows(r *request) bool { return r.amqp != nil }

func (a amqpClient) hold(queue string) {
	a.T.Helper()
	a.MustGet(queue)
}

func (a amqpClient) finish(r *request) outcome {
	a.T.Helper()
	o := a.call(r.amqp...)
	a.Leave()
	a.Reopen()
	return o
}

func (a amqpClient) close() { a.Close() }
