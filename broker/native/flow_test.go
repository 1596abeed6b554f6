package native_test

import (
	"context"
	"errors"
	"net"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/protocol/native"
)

// startWithMemory starts a node that reports the returned value as its memory usage.
func startWithMemory(t *testing.T) (node *fakeNode, memoryUsed *atomic.Uint64) {
	memoryUsed = &atomic.Uint64{}
	return startWith(t, broker.Config{Watermarks: broker.Watermarks{MemoryUsed: memoryUsed.Load, MaxMemory: 1 << 20}}), memoryUsed
}

// While publishes are blocked, later acks are still handled, even on the same channel.
func TestBlockedPublishesDoNotBlockOtherRequests(t *testing.T) {
	node, memoryUsed := startWithMemory(t)
	r := connect(t, node)
	h := native.Head{RID: 2, Channel: 1}
	r.send(&native.QueueDeclare{Head: h, Name: "q"}, &native.Publish{Head: h, RoutingKey: "q"}, &native.ChannelOpen{Head: native.Head{RID: 3, Channel: 2}})
	r.expect(0, 0, 0)
	r.send(&native.Get{Head: h, Queue: "q"})
	r.expect(0)
	memoryUsed.Store(2 << 20)
	if kind, payload := r.next(); kind != native.TypeFlow {
		t.Fatalf("got a %s frame, want flow", kind)
	} else if f := (native.Flow{}); native.Decode(payload, &f) != nil || !f.Blocked || f.Reason == "" {
		t.Fatalf("%+v", f)
	}
	const count = 5000 // more than a channel's request queue holds
	var publishes []native.Frame
	for i := range uint64(count) {
		publishes = append(publishes, &native.Publish{Head: native.Head{RID: 100 + i, Channel: 1}, RoutingKey: "q"})
	}
	r.send(publishes...)
	r.send(&native.ChannelOpen{Head: native.Head{RID: 3, Channel: 3}})
	r.expect(0)
	// Send the body part on a channel that has no queued requests. Even there, waiting for the
	// alarm to clear must not hold up the requests that follow it.
	r.send(&native.BodyPart{Head: native.Head{RID: 99, Channel: 3}, Upload: 1, Total: 2 << 20, Bytes: make([]byte, 100)},
		&native.Ack{Head: native.Head{RID: 4, Channel: 1}, Ranges: []native.Range{{From: 1, To: 1}}},
		&native.QueueDeclare{Head: native.Head{RID: 5, Channel: 2}, Name: "q", Passive: true})
	for range 2 {
		if p := r.reply(); p.Code != 0 || p.Of == native.TypePublish {
			t.Fatalf("%s: got unexpected response %d %s", p.Of, p.Code, p.Message)
		}
	}
	memoryUsed.Store(0)
	// The responses and the flow frame may arrive in any order.
	for answers, free := 0, false; answers < count+1 || !free; {
		kind, payload := r.next()
		if kind == native.TypeFlow {
			var f native.Flow
			ok(t, native.Decode(payload, &f))
			free = !f.Blocked
			continue
		}
		if p := (native.Reply{Of: kind.Request()}); native.Decode(payload, &p) != nil || p.Code != 0 {
			t.Fatalf("%s: got unexpected response %d %s", p.Of, p.Code, p.Message)
		}
		answers++
	}
}

// The client holds back publishes while the broker blocks them, and returns ErrBlocked if their
// context expires.
func TestClientHoldsPublishesWhileBlocked(t *testing.T) {
	node, memoryUsed := startWithMemory(t)
	conn, ch := dial(t, node)
	declare(t, ch, client.Queue{Name: "q", Durable: true})
	publish(t, ch, "q", "a")
	d := must[*client.Delivery](t)(ch.Get(testContext(t), "q", false))
	memoryUsed.Store(2 << 20)
	for conn.Blocked() == "" {
		ok(t, testContext(t).Err())
	}
	ctx, cancel := context.WithTimeout(context.Background(), 50*time.Millisecond)
	defer cancel()
	if _, err := ch.Publish(ctx, "", "q", client.Message{}); !errors.Is(err, client.ErrBlocked) || !errors.Is(err, context.DeadlineExceeded) {
		t.Fatalf("blocked publish: got %v, want ErrBlocked and DeadlineExceeded", err)
	}
	ok(t, d.Ack(testContext(t)))
	_, late := dial(t, node) // a client that connects during the alarm is blocked too
	ctx, cancel = context.WithTimeout(context.Background(), 50*time.Millisecond)
	defer cancel()
	if _, err := late.Publish(ctx, "", "q", client.Message{}); !errors.Is(err, context.DeadlineExceeded) {
		t.Fatalf("blocked publish: got %v, want DeadlineExceeded", err)
	}
	waiting := make(chan error, 1)
	go func() {
		_, err := ch.Publish(testContext(t), "", "q", client.Message{})
		waiting <- err
	}()
	memoryUsed.Store(0)
	ok(t, <-waiting)
	if reason := conn.Blocked(); reason != "" {
		t.Fatalf("the client is still blocked: %s", reason)
	}
}

// A client that reconnects during an alarm must not resend its unconfirmed publishes yet, or the
// broker would not read the acks that follow them.
func TestAcksWorkAfterReconnectDuringAlarm(t *testing.T) {
	node, memoryUsed := startWithMemory(t)
	var away atomic.Bool
	var network atomic.Pointer[net.Conn]
	node.options = append(node.options, client.WithDialer(func(ctx context.Context, address string) (net.Conn, error) {
		if away.Load() {
			return nil, errors.New("network is unreachable")
		}
		c, err := new(net.Dialer).DialContext(ctx, "tcp", address)
		network.Store(&c)
		return c, err
	}))
	conn, ch := dial(t, node)
	other := must[*client.Channel](t)(conn.Channel(testContext(t)))
	declare(t, ch, client.Queue{Name: "q", Durable: true})
	publish(t, ch, "q", "a")
	s := must[*client.Consumer](t)(ch.Consume(testContext(t), "q", client.ConsumeOptions{}))
	next(t, s)
	away.Store(true)
	(*network.Load()).Close()
	for ctx := testContext(t); conn.Leader() != ""; runtime.Gosched() {
		ok(t, ctx.Err())
	}
	var confirms []*client.Confirm
	for range 8 { // 8 MiB in total, more than the broker queues for one channel
		confirms = append(confirms, must[*client.Confirm](t)(ch.PublishAsync(testContext(t), "", "elsewhere", client.Message{AllowUnroutable: true, Body: make([]byte, 1<<20)})))
	}
	r := connect(t, node)
	memoryUsed.Store(2 << 20)
	if kind, _ := r.next(); kind != native.TypeFlow {
		t.Fatalf("got a %s frame, want flow", kind)
	}
	away.Store(false)
	again := next(t, s)
	for ctx := testContext(t); conn.Leader() == ""; runtime.Gosched() {
		ok(t, ctx.Err())
	}
	declare(t, other, client.Queue{Name: "q", Passive: true}) // any resent publishes would precede this request
	ok(t, again.Ack(testContext(t)))
	memoryUsed.Store(0)
	for _, confirm := range confirms {
		must[client.Confirmation](t)(confirm.Wait(testContext(t)))
	}
}

// pausableConn is a client connection whose reads the test can pause.
type pausableConn struct {
	net.Conn
	readGate sync.Mutex   // held while reads are paused
	sent     atomic.Int64 // bytes written
}

func (d *pausableConn) Read(b []byte) (int, error) {
	n, err := d.Conn.Read(b)
	d.readGate.Lock()
	defer d.readGate.Unlock()
	return n, err
}

func (d *pausableConn) Write(b []byte) (int, error) {
	d.sent.Add(int64(len(b)))
	return d.Conn.Write(b)
}

// The client limits its publishes in flight to what the broker will buffer. So when an alarm
// starts, the broker can still read the acks that follow them.
func TestAcksOvertakeLargeBlockedPublishes(t *testing.T) {
	const size = 5 << 20 // more than the broker buffers
	for name, begin := range map[string]func(*client.Channel) (wait func() error){
		"one large message": func(ch *client.Channel) func() error {
			confirm := must[*client.Confirm](t)(ch.PublishAsync(testContext(t), "", "elsewhere", client.Message{AllowUnroutable: true, Body: make([]byte, size)}))
			return func() error { _, err := confirm.Wait(testContext(t)); return err }
		},
		"many": func(ch *client.Channel) func() error {
			var last *client.Confirm
			for range size / native.MaxInlineBody {
				last = must[*client.Confirm](t)(ch.PublishAsync(testContext(t), "", "elsewhere", client.Message{AllowUnroutable: true, Body: make([]byte, native.MaxInlineBody)}))
			}
			return func() error { _, err := last.Wait(testContext(t)); return err }
		},
		"a transaction": func(ch *client.Channel) func() error {
			tx, done := ch.Tx(), make(chan error, 1)
			tx.Publish("", "elsewhere", client.Message{AllowUnroutable: true, Body: make([]byte, size)})
			go func() {
				_, err := tx.Commit(testContext(t))
				done <- err
			}()
			return func() error { return <-done }
		},
	} {
		t.Run(name, func(t *testing.T) {
			node, memoryUsed := startWithMemory(t)
			var network *pausableConn
			node.options = append(node.options, client.WithDialer(func(ctx context.Context, address string) (net.Conn, error) {
				c, err := new(net.Dialer).DialContext(ctx, "tcp", address)
				network = &pausableConn{Conn: c}
				return network, err
			}))
			_, ch := dial(t, node)
			declare(t, ch, client.Queue{Name: "q", Durable: true})
			publish(t, ch, "q", "a")
			d := must[*client.Delivery](t)(ch.Get(testContext(t), "q", false))
			r := connect(t, node)
			t.Cleanup(func() { memoryUsed.Store(0) }) // clear the alarm, or the connection would not close
			network.readGate.Lock()
			memoryUsed.Store(2 << 20)
			if kind, _ := r.next(); kind != native.TypeFlow {
				t.Fatalf("got a %s frame, want flow", kind)
			}
			before := network.sent.Load()
			wait := begin(ch)
			for ctx := testContext(t); network.sent.Load() < before+1<<20; runtime.Gosched() {
				ok(t, ctx.Err())
			}
			network.readGate.Unlock()
			ok(t, d.Ack(testContext(t)))
			memoryUsed.Store(0)
			ok(t, wait())
		})
	}
}

// A transaction may be larger than a frame.
func TestLargeTransactionIsSentInParts(t *testing.T) {
	node := start(t)
	_, ch := dial(t, node)
	declare(t, ch, client.Queue{Name: "q", Durable: true})
	tx := ch.Tx()
	const messages = 20
	for range messages {
		tx.Publish("", "q", client.Message{Body: make([]byte, native.MaxInlineBody)})
	}
	if routed := must[[]uint32](t)(tx.Commit(testContext(t))); len(routed) != messages {
		t.Fatalf("got routed counts %v, want one per message", routed)
	}
	tx = ch.Tx()
	for range 17 {
		tx.Publish("", "q", client.Message{Headers: map[string]any{"h": make([]byte, 1<<20-100)}})
	}
	if _, err := tx.Commit(testContext(t)); !errors.Is(err, client.ErrContentTooLarge) {
		t.Fatalf("commit with 17 MiB of headers: got %v, want ErrContentTooLarge", err)
	}
	if q := declare(t, ch, client.Queue{Name: "q", Passive: true}); q.Messages != messages {
		t.Fatalf("%+v", q)
	}
}
