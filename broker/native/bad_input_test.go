package native_test

import (
	"bufio"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/protocol/native"
)

// rawClient is a frame-level client that can send invalid input.
type rawClient struct {
	t      testing.TB
	conn   net.Conn
	reader *native.Reader
}

// connect sends hello and opens channel 1.
func connect(t testing.TB, node *fakeNode) *rawClient {
	r := dialRaw(t, node)
	r.send(&native.Hello{Version: native.ProtocolVersion, Vhost: "/"}, &native.ChannelOpen{Head: native.Head{RID: 1, Channel: 1}})
	for range 2 {
		if p := r.reply(); p.Code != 0 {
			t.Fatalf("handshake failed: %s", p.Message)
		}
	}
	return r
}

func dialRaw(t testing.TB, node *fakeNode) *rawClient {
	c, err := net.Dial("tcp", node.address)
	ok(t, err)
	t.Cleanup(func() { _ = c.Close() })
	_ = c.SetDeadline(time.Now().Add(time.Minute))
	return &rawClient{t, c, native.NewReader(bufio.NewReader(c), native.DefaultFrameMax)}
}

func (r *rawClient) send(frames ...native.Frame) {
	r.t.Helper()
	var b []byte
	for _, f := range frames {
		b = native.Append(b, f)
	}
	if _, err := r.conn.Write(b); err != nil {
		r.t.Fatal(err)
	}
}

// reply reads the next response to any request, skipping other frames.
func (r *rawClient) reply() native.Reply {
	r.t.Helper()
	for {
		t, payload, err := r.reader.Next()
		ok(r.t, err)
		if t.IsResponse() {
			p := native.Reply{Of: t.Request()}
			ok(r.t, native.Decode(payload, &p))
			return p
		}
	}
}

// Rejecting a transaction that refers to body parts that were never sent must not write log entries
// to drop those parts. Otherwise one connection could flood the Raft log and delay the others.
func TestDroppingUnknownUploadsWritesNoLogEntries(t *testing.T) {
	node := start(t)
	r := connect(t, node)
	before, _ := node.machine.Applied()
	tx := &native.Tx{Head: native.Head{RID: 2, Channel: 1}}
	for range 10_000 {
		tx.Operations = append(tx.Operations, native.Operation{Kind: native.TypePublish, Exchange: "a\nb", Upload: 1})
	}
	r.send(tx)
	if p := r.reply(); p.Code == 0 {
		t.Error("the invalid transaction was accepted")
	}
	r.send(&native.QueueDeclare{Head: native.Head{RID: 3, Channel: 1}, Name: "q"})
	r.reply()
	if now, _ := node.machine.Applied(); now > before+2 {
		t.Errorf("%d log entries were written, want at most 2", now-before)
	}
}

// Large frames are rejected until the first channel opens, because until then the connection has no
// broker session that accounts for their memory.
func TestLargeFrameIsRejectedBeforeFirstChannel(t *testing.T) {
	node := start(t)
	large := native.Append(nil, &native.Publish{Head: native.Head{RID: 2, Channel: 1}, RoutingKey: "q", Body: make([]byte, 1<<20)})
	r := dialRaw(t, node)
	r.send(&native.Hello{Version: native.ProtocolVersion, Vhost: "/"})
	r.reply()
	_, _ = r.conn.Write(large)
	if p := r.reply(); p.Code != native.FrameError {
		t.Errorf("got code %d, want FRAME_ERROR", p.Code)
	}
}

// A client may pipeline any number of requests. The server applies backpressure by not reading the
// socket.
func TestPipelinedRequestsGetBackpressure(t *testing.T) {
	node := start(t)
	r := connect(t, node)
	held := make(chan struct{})
	node.queue <- func() { <-held } // blocks the fake node from committing anything until held is closed
	const requests = 5000
	var once sync.Once
	go func() {
		var b []byte
		for i := range requests {
			b = native.Append(b, &native.QueueDeclare{Head: native.Head{RID: uint64(i), Channel: 1}, Name: "q", Durable: true})
			b = native.Append(b, &native.Publish{Head: native.Head{RID: requests + uint64(i), Channel: 1}, RoutingKey: "q", Body: make([]byte, 1000)})
		}
		for len(b) > 0 { // write in chunks, so that commits can be unblocked after the first chunk
			n := min(len(b), 1<<20)
			if _, err := r.conn.Write(b[:n]); err != nil {
				return
			}
			b = b[n:]
			once.Do(func() { close(held) })
		}
	}()
	for i := range 2 * requests {
		if p := r.reply(); p.Code != 0 {
			t.Fatalf("response %d (%s): got %d %s", i, p.Of, p.Code, p.Message)
		}
	}
}

// Unread responses use bounded memory, because later requests wait until the client reads.
func TestUnreadResponsesAreBounded(t *testing.T) {
	node := start(t)
	_, ch := dial(t, node)
	declare(t, ch, client.Queue{Name: "q", Durable: true})
	const messages = 64
	for range messages {
		must[client.Confirmation](t)(ch.Publish(testContext(t), "", "q", client.Message{Body: make([]byte, 1<<20)}))
	}
	r := connect(t, node)
	gets := make([]native.Frame, messages)
	for i := range gets {
		gets[i] = &native.Get{Head: native.Head{RID: uint64(i), Channel: 1}, Queue: "q"}
	}
	r.send(gets...)
	for last, same := uint64(messages), 0; same < 200; same++ {
		now := declare(t, ch, client.Queue{Name: "q", Passive: true}).Messages
		if now < messages/2 {
			t.Fatalf("%d MiB of responses are buffered for a client that does not read", messages-now)
		}
		if now != last {
			last, same = now, 0
		}
	}
	for range messages {
		if p := r.reply(); p.Code != 0 {
			t.Fatal(p.Message)
		}
	}
}

// A value that a log entry cannot represent must be rejected before it is proposed. Otherwise every
// node would halt at that entry on every start.
func TestUnknownDestinationKindIsRefused(t *testing.T) {
	node := start(t)
	r := connect(t, node)
	b := native.Binding{DestinationKind: 7, Destination: "q", Exchange: "amq.direct"}
	r.send(&native.QueueDeclare{Head: native.Head{RID: 2, Channel: 1}, Name: "q"},
		&native.Bind{Head: native.Head{RID: 3, Channel: 1}, Binding: b}, &native.Unbind{Head: native.Head{RID: 4, Channel: 1}, Binding: b},
		&native.QueueDeclare{Head: native.Head{RID: 5, Channel: 1}, Name: "q", Passive: true})
	for i, want := range []native.Code{0, native.PreconditionFailed, native.PreconditionFailed, 0} {
		if p := r.reply(); p.Code != want {
			t.Fatalf("response %d (%s): got %d %s, want %d", i, p.Of, p.Code, p.Message, want)
		}
	}
}
