package broker

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/fsm"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// testNode is a Node without Raft that is always the leader. It commits proposals immediately,
// unless the test locks gate.
type testNode struct {
	t       testing.TB
	broker  *Broker
	machine *fsm.Machine
	queue   chan func()
	gate    sync.RWMutex // locking it for writing suspends commits
	changed chan struct{}
	index   uint64
	latency atomic.Int64 // commit latency in nanoseconds
	applied func()       // called after each entry if not nil; written with gate held
}

func startNode(t testing.TB, c Config) *testNode {
	return startNodeAs(t, c, func(a *testNode) Node { return a })
}

// startNodeAs is startNode for a test that overrides methods of the node.
func startNodeAs(t testing.TB, c Config, wrap func(*testNode) Node) *testNode {
	b := New(c)
	a := &testNode{t: t, broker: b, machine: fsm.New(fsm.Options{Observer: b}),
		queue: make(chan func(), 64), changed: make(chan struct{})}
	b.Attach(wrap(a), a.machine)
	ctx, cancel := context.WithCancel(context.Background())
	var work, committing sync.WaitGroup
	committing.Go(func() {
		for f := range a.queue {
			a.gate.RLock()
			f()
			a.gate.RUnlock()
		}
	})
	work.Go(func() { b.Run(ctx) })
	for changed := b.Changed(); !b.Where().Serving; changed = b.Changed() {
		<-changed
	}
	t.Cleanup(func() {
		cancel()
		work.Wait()
		close(a.queue)
		committing.Wait()
	})
	return a
}

func (a *testNode) Propose(entry []byte, done func(error)) {
	a.queue <- func() {
		if slow := a.latency.Load(); slow > 0 {
			<-time.After(time.Duration(slow))
		}
		a.index++
		_, err := a.machine.Apply(a.index, 1, entry)
		if a.applied != nil {
			a.applied()
		}
		done(err)
	}
}
func (a *testNode) Leadership() cluster.Leadership {
	return cluster.Leadership{Term: 1, Local: true, Server: "n1", Leader: a.Self()}
}
func (a *testNode) LeadershipChanged() <-chan struct{}                              { return a.changed }
func (a *testNode) VerifyLeader(context.Context) error                              { return nil }
func (a *testNode) LeaseValid() bool                                                { return true }
func (a *testNode) Barrier(context.Context) error                                   { return nil }
func (a *testNode) Self() cluster.Member                                            { return cluster.Member{NodeID: "n1", Server: "n1"} }
func (a *testNode) ClusterID() string                                               { return "c1" }
func (a *testNode) Members() []cluster.Member                                       { return []cluster.Member{a.Self()} }
func (a *testNode) Status(context.Context) []cluster.MemberStatus                   { return nil }
func (a *testNode) Boots() map[string][16]byte                                      { return map[string][16]byte{"n1": {1}} }
func (a *testNode) BootsRenewed() <-chan struct{}                                   { return nil }
func (a *testNode) Voters() []string                                                { return []string{"n1"} }
func (a *testNode) HandleStream(cluster.StreamKind, func(cluster.Member, net.Conn)) {}
func (a *testNode) TransferLeadership(context.Context) error                        { return nil }
func (a *testNode) Remove(context.Context, string) error                            { return nil }
func (a *testNode) Stats() cluster.Stats                                            { return cluster.Stats{} }
func (a *testNode) DialStream(context.Context, string, cluster.StreamKind) (net.Conn, error) {
	return nil, cluster.ErrClosed
}

// testClient is a session's Receiver that records what the broker sends.
type testClient struct {
	t         testing.TB
	broker    *Broker
	session   *Session
	delivered chan Delivery // copies of the deliveries
	cancelled chan Cancellation
}

func (a *testNode) connect() *testClient {
	a.t.Helper()
	w := &testClient{t: a.t, delivered: make(chan Delivery, 10_000), cancelled: make(chan Cancellation, 100)}
	s, err := a.broker.Open(Client{Name: "test", Peer: "127.0.0.1:1", Local: "127.0.0.1:5672", User: "guest"}, "/", w)
	check(a.t, err)
	w.broker, w.session = a.broker, s
	a.t.Cleanup(s.Close)
	return w
}

func (w *testClient) Deliver(d Delivery) {
	m := *d.Message
	d.Message = &m
	w.delivered <- d
}
func (w *testClient) Writable() bool           { return true }
func (w *testClient) Cancelled(c Cancellation) { w.cancelled <- c }
func (w *testClient) Full() bool               { return false }

func (w *testClient) channel(id uint32) *Channel {
	w.t.Helper()
	ch, err := w.session.Channel(id)
	check(w.t, err)
	return ch
}

// declare declares a queue.
func (w *testClient) declare(q Queue) QueueState {
	w.t.Helper()
	state, err := w.session.DeclareQueue(testContext(w.t), q)
	check(w.t, err)
	return state
}

// publish sends each body to a queue and waits for its confirm.
func (w *testClient) publish(key string, bodies ...string) {
	w.t.Helper()
	for _, b := range bodies {
		if routed := w.send(key, b); routed != 1 {
			w.t.Fatalf("%q was routed to %d queues, want 1", b, routed)
		}
	}
}

func (w *testClient) send(key, body string) uint32 {
	w.t.Helper()
	done := make(chan fsm.Result, 1)
	check(w.t, w.session.Publish(testContext(w.t), []Publication{{RoutingKey: key, Body: []byte(body)}},
		CompleterFunc(func(r fsm.Result) { done <- r })))
	select {
	case r := <-done:
		check(w.t, resultError(r))
		return r.Routed
	case <-testContext(w.t).Done():
		w.t.Fatalf("timed out waiting for the confirm of %q", body)
		return 0
	}
}

func (w *testClient) consume(ch *Channel, c Consumer) {
	w.t.Helper()
	check(w.t, ch.Consume(testContext(w.t), c, func(string) {}))
}

// next returns the next delivery, and fails unless it has the given consumer tag and body. An empty
// string matches any.
func (w *testClient) next(tag, body string) Delivery {
	w.t.Helper()
	select {
	case d := <-w.delivered:
		if body != "" && string(d.Message.Body) != body || tag != "" && d.ConsumerTag != tag {
			w.t.Fatalf("got %q for consumer %q, want %q for %q", d.Message.Body, d.ConsumerTag, body, tag)
		}
		return d
	case <-testContext(w.t).Done():
		w.t.Fatalf("timed out waiting for the delivery of %q", body)
		return Delivery{}
	}
}

// wantNoDelivery fails if a delivery is waiting to be read.
func (w *testClient) wantNoDelivery() {
	w.t.Helper()
	select {
	case d := <-w.delivered:
		w.t.Fatalf("got unexpected delivery %q for consumer %q", d.Message.Body, d.ConsumerTag)
	default:
	}
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// wantError fails unless err has the given code and contains text.
func wantError(t testing.TB, err error, code fsm.Code, text string) {
	t.Helper()
	if err == nil || AsError(err).Code != code || !contains(err.Error(), text) {
		t.Fatalf("got %v, want code %d and %q", err, code, text)
	}
}

func testContext(t testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	t.Cleanup(cancel)
	return ctx
}

// eventually polls until ok returns true.
func eventually(t testing.TB, what string, ok func() bool) {
	t.Helper()
	ctx := testContext(t)
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for !ok() {
		select {
		case <-tick.C:
		case <-ctx.Done():
			t.Fatalf("timed out waiting until %s", what)
		}
	}
}

// awaitNoCredit waits until no consumer of a queue can take a message.
func (w *testClient) awaitNoCredit(queue string) {
	w.t.Helper()
	info, err := w.session.queue(queue)
	check(w.t, err)
	disp := w.session.leadership.dispatcher(info.Number)
	eventually(w.t, "no consumer can take a message from "+queue, func() bool {
		disp.Probe().Lock()
		defer disp.Probe().Unlock()
		return !disp.Probe().HasReadyConsumer()
	})
}
