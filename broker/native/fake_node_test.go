package native_test

import (
	"context"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/native"
	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/cluster/clustertest"
	"github.com/warrenmq/warren/fsm"
)

// fakeNode is a single cluster node without Raft. The test decides when it is the leader, and it
// commits every proposal immediately.
type fakeNode struct {
	machine *fsm.Machine
	queue   chan func()
	done    sync.WaitGroup

	mu      sync.Mutex
	term    uint64
	leads   bool
	index   uint64
	changed chan struct{}
	address string
	others  []cluster.Member
	boot    byte // boot ID; changing it simulates a process restart
	options []client.Option
}

func newFakeNode(m *fsm.Machine) *fakeNode {
	a := &fakeNode{machine: m, queue: make(chan func(), 16), changed: make(chan struct{})}
	a.done.Go(func() {
		for f := range a.queue {
			f()
		}
	})
	return a
}

func (a *fakeNode) lead(leads bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.leads = leads
	a.term++
	close(a.changed)
	a.changed = make(chan struct{})
}

func (a *fakeNode) Propose(entry []byte, done func(error)) {
	a.mu.Lock()
	term, leads := a.term, a.leads
	a.mu.Unlock()
	a.queue <- func() {
		if !leads {
			done(cluster.ErrNotWritten)
			return
		}
		a.index++
		_, err := a.machine.Apply(a.index, term, entry)
		done(err)
	}
}

func (a *fakeNode) Leadership() cluster.Leadership {
	a.mu.Lock()
	defer a.mu.Unlock()
	l := cluster.Leadership{Term: a.term, Local: a.leads}
	if a.leads {
		l.Server, l.Leader = "n1", a.self()
	}
	return l
}

func (a *fakeNode) LeadershipChanged() <-chan struct{} {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.changed
}

func (a *fakeNode) Members() []cluster.Member {
	a.mu.Lock()
	defer a.mu.Unlock()
	return append([]cluster.Member{a.self()}, a.others...)
}

func (a *fakeNode) self() cluster.Member {
	return cluster.Member{NodeID: "n1", Server: "n1", Clients: cluster.Addresses{Native: a.address}}
}
func (a *fakeNode) VerifyLeader(context.Context) error                              { return nil }
func (a *fakeNode) LeaseValid() bool                                                { return true }
func (a *fakeNode) Barrier(context.Context) error                                   { return nil }
func (a *fakeNode) Self() cluster.Member                                            { return a.self() }
func (a *fakeNode) ClusterID() string                                               { return "c1" }
func (a *fakeNode) Status(context.Context) []cluster.MemberStatus                   { return nil }
func (a *fakeNode) Boots() map[string][16]byte                                      { return map[string][16]byte{"n1": {a.boot}} }
func (a *fakeNode) BootsRenewed() <-chan struct{}                                   { return nil }
func (a *fakeNode) Voters() []string                                                { return []string{"n1"} }
func (a *fakeNode) HandleStream(cluster.StreamKind, func(cluster.Member, net.Conn)) {}
func (a *fakeNode) TransferLeadership(context.Context) error                        { return nil }
func (a *fakeNode) Remove(context.Context, string) error                            { return nil }
func (a *fakeNode) Stats() cluster.Stats                                            { return cluster.Stats{} }
func (a *fakeNode) DialStream(context.Context, string, cluster.StreamKind) (net.Conn, error) {
	return nil, cluster.ErrClosed
}

// start runs a broker and a native server on a new fakeNode until the test ends.
func start(t testing.TB) *fakeNode { return startWith(t, broker.Config{}) }

func startWith(t testing.TB, config broker.Config) *fakeNode {
	return startOn(t, config, must[net.Listener](t)(net.Listen("tcp", "127.0.0.1:0")))
}

// startInMemory is like start but uses a simulated network, for tests in virtual time.
func startInMemory(t testing.TB) *fakeNode {
	network := clustertest.NewNetwork()
	network.Delay(time.Millisecond) // lets virtual time advance while a test polls
	node := startOn(t, broker.Config{Anonymous: "any"}, must[net.Listener](t)(network.Machine("n1").Listen("n1:5670")))
	node.options = []client.Option{client.WithDialer(network.Machine("client").Dial)}
	return node
}

func startOn(t testing.TB, config broker.Config, listener net.Listener) *fakeNode {
	b := broker.New(config)
	m := fsm.New(fsm.Options{Observer: b})
	node := newFakeNode(m)
	node.address = listener.Addr().String()
	b.Attach(node, m)
	ctx, cancel := context.WithCancel(context.Background())
	server := native.NewServer(b, nil)
	var work sync.WaitGroup
	work.Go(func() { b.Run(ctx) })
	work.Go(func() { _ = server.Serve(listener) })
	node.lead(true)
	for changed := b.Changed(); !b.Where().Serving; changed = b.Changed() {
		<-changed
	}
	t.Cleanup(func() {
		_ = listener.Close()
		server.Close(ctx)
		cancel()
		work.Wait()
		close(node.queue)
		node.done.Wait()
	})
	return node
}

func dial(t testing.TB, node *fakeNode) (*client.Connection, *client.Channel) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	// Use a long heartbeat, so that a loaded machine does not time the connection out.
	c, err := client.Dial(ctx, []string{node.address}, append(node.options, client.WithHeartbeat(time.Minute))...)
	ok(t, err)
	t.Cleanup(func() { _ = c.Close(context.Background()) })
	ch, err := c.Channel(ctx)
	ok(t, err)
	return c, ch
}

func testContext(t testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	t.Cleanup(cancel)
	return ctx
}
