package relay

import (
	"net"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/warrenmq/warren/protocol/amqp091"
)

// resumingFront is an echoFront that greets resumable connections as "held by" its name.
type resumingFront struct {
	frontFunc
	name      string
	resumable atomic.Bool
}

func newResumingFront(name string, resumable bool) *resumingFront {
	f := &resumingFront{frontFunc: echoFront(name), name: name}
	f.resumable.Store(resumable)
	return f
}

func (f *resumingFront) Resumable() bool           { return f.resumable.Load() }
func (f *resumingFront) ServeResumable(c net.Conn) { echoFront("held by " + f.name)(c) }

func expectServedBy(t *testing.T, greeting, want string) {
	t.Helper()
	if !strings.HasPrefix(greeting, want+" ") {
		t.Errorf("got greeting %q, want one that starts with %q", greeting, want)
	}
}

func expectEcho(t *testing.T, c net.Conn) {
	t.Helper()
	sent := frame(3, []byte("still open"))
	_, _ = c.Write(sent)
	if got, err := readFrame(c); err != nil || string(got) != string(sent) {
		t.Errorf("got %q, %v; want the echo of a frame", got, err)
	}
}

func TestResumableClientsAreServedWhereTheyConnect(t *testing.T) {
	n := newFakeCluster()
	n.lead("a")
	a, b := n.start(t, "a", newResumingFront("a", true)), n.start(t, "b", newResumingFront("b", true))
	for _, at := range []*node{a, b} {
		_, got := greet(t, at)
		expectServedBy(t, got, "held by "+at.name)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.dialled != 0 || n.sockets["b"] != 1 {
		t.Errorf("got %d dials and %d sockets on the follower, want 0 and 1", n.dialled, n.sockets["b"])
	}
}

func TestRelayedClientStaysWhenConnectionsBecomeResumable(t *testing.T) {
	n := newFakeCluster()
	n.lead("a")
	leader, follower := newResumingFront("a", false), newResumingFront("b", false)
	n.start(t, "a", leader)
	b := n.start(t, "b", follower)
	c, got := greet(t, b)
	expectServedBy(t, got, "a")
	leader.resumable.Store(true)
	follower.resumable.Store(true)
	_, got = greet(t, b)
	expectServedBy(t, got, "held by b")
	expectEcho(t, c)
}

func TestLeaderTellsLaggingFollowerToServeClient(t *testing.T) {
	n := newFakeCluster()
	n.lead("a")
	n.start(t, "a", newResumingFront("a", true))
	b := n.start(t, "b", newResumingFront("b", false))
	c, got := greet(t, b)
	if want := "held by b " + c.LocalAddr().String() + " " + b.address; got != want {
		t.Errorf("got greeting %q, want %q", got, want)
	}
	n.kill("a")
	n.lead("c")
	expectEcho(t, c)
}

func TestWaitingClientIsDecidedOnceThereIsLeader(t *testing.T) {
	for _, test := range []struct {
		leader    string
		resumable bool
		want      string
	}{{"a", false, "a"}, {"b", false, "b"}, {"a", true, "held by b"}, {"b", true, "held by b"}} {
		n := newFakeCluster()
		fronts := []*resumingFront{newResumingFront("a", false), newResumingFront("b", !test.resumable)}
		n.start(t, "a", fronts[0])
		b := n.start(t, "b", fronts[1])
		c := connect(t, b)
		_, _ = c.Write(amqp091.ProtocolHeader[:])
		awaitPreHandshake(t, b, 1)
		for _, f := range fronts {
			f.resumable.Store(test.resumable)
		}
		n.lead(test.leader)
		expectServedBy(t, expectStart(t, c), test.want)
		_ = c.Close()
	}
}

// A handshake that timed out while the node is starting would look like a refused login.
func TestClientWaitsUntilTheElectedNodeServes(t *testing.T) {
	n := newFakeCluster()
	n.lead("a")
	n.serving = false
	a := n.start(t, "a", newResumingFront("a", true))
	if a.server.localFront() != nil {
		t.Fatal("the node starts handshakes before it serves")
	}
	c := connect(t, a)
	_, _ = c.Write(amqp091.ProtocolHeader[:])
	awaitPreHandshake(t, a, 1)
	n.lead("a")
	expectServedBy(t, expectStart(t, c), "held by a")
}
