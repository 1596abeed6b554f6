package network

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/vmihailenco/msgpack/v5"
)

// sockets opens sockets on behalf of a node.
type sockets interface {
	listen(node int, address string) (net.Listener, error)
	dial(from int, address string) (net.Conn, error)
}

// arrivalTimeout limits the wait for data that must arrive. quietPeriod is the wait for data that
// must not.
const (
	arrivalTimeout = time.Minute
	quietPeriod    = 200 * time.Millisecond
)

// echo runs an echo server on a node's Raft address.
func echo(t *testing.T, n Network, p sockets, node int) {
	t.Helper()
	l, err := p.listen(node, n.Listen(node).Raft)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go func() { defer c.Close(); _, _ = io.Copy(c, c) }()
		}
	}()
}

// preface returns the bytes with which a node starts a Raft connection.
func preface(t *testing.T, node string) []byte {
	t.Helper()
	member := []any{node, "1", "cluster", "", "", "", "", "", "", 1, false, 1}
	b, err := msgpack.Marshal([]any{member, "n2@1", make([]byte, 16)})
	if err != nil {
		t.Fatal(err)
	}
	return append([]byte{'W', 'R', 'R', 'N', 1, 1, byte(len(b) >> 8), byte(len(b))}, b...)
}

// roundTrip writes a string and reports whether it is echoed within the timeout.
func roundTrip(t *testing.T, c net.Conn, text string, timeout time.Duration) bool {
	t.Helper()
	if _, err := io.WriteString(c, text); err != nil {
		t.Fatal(err)
	}
	return receives(t, c, text, timeout)
}

func receives(t *testing.T, c net.Conn, text string, timeout time.Duration) bool {
	t.Helper()
	_ = c.SetReadDeadline(time.Now().Add(timeout))
	b := make([]byte, len(text))
	_, err := io.ReadFull(c, b)
	if err != nil && !errors.Is(err, os.ErrDeadlineExceeded) || err == nil && string(b) != text {
		t.Fatalf("got %q, want %q: %v", b, text, err)
	}
	return err == nil
}

// testNetwork checks the behaviour that every Network must have.
func testNetwork(t *testing.T, n Network, p sockets) {
	t.Cleanup(func() {
		if err := n.Close(); err != nil {
			t.Error(err)
		}
	})
	for node := range 3 {
		if err := n.Up(node); err != nil {
			t.Fatal(err)
		}
		echo(t, n, p, node)
	}
	conns := map[Route]net.Conn{}
	for _, route := range []Route{{0, 1}, {1, 0}, {2, 1}} {
		c, err := p.dial(route.From, n.Reach(route.To).Raft)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		conns[route] = c
		if !roundTrip(t, c, string(preface(t, []string{"n1", "n2", "n3"}[route.From])), arrivalTimeout) {
			t.Fatalf("no traffic passes from node %d to node %d", route.From, route.To)
		}
	}
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}

	check(n.Cut(Route{0, 1}))
	if roundTrip(t, conns[Route{0, 1}], "a", quietPeriod) {
		t.Error("a request passed a cut route")
	}
	if roundTrip(t, conns[Route{1, 0}], "b", quietPeriod) {
		t.Error("a response passed a cut route")
	}
	if !roundTrip(t, conns[Route{2, 1}], "c", arrivalTimeout) {
		t.Error("cutting one route blocked another")
	}
	check(n.Heal())
	if !receives(t, conns[Route{0, 1}], "a", arrivalTimeout) || !receives(t, conns[Route{1, 0}], "b", arrivalTimeout) {
		t.Error("data sent during the cut did not arrive after Heal")
	}

	check(n.Slow(0, Impairment{Rate: 100_000}))
	began := time.Now()
	if !roundTrip(t, conns[Route{0, 1}], string(make([]byte, 50_000)), arrivalTimeout) {
		t.Error("no data passed the rate-limited link")
	}
	if took := time.Since(began); took < 200*time.Millisecond {
		t.Errorf("50 kB took %v at 100 kB/s", took)
	}
	check(n.Heal())

	if n.CanDelay() {
		check(n.Slow(0, Impairment{Delay: 100 * time.Millisecond}))
		began = time.Now()
		if !roundTrip(t, conns[Route{0, 1}], strings.Repeat("in order ", 10_000), arrivalTimeout) {
			t.Error("no data passed the delayed link")
		}
		if took := time.Since(began); took < 100*time.Millisecond {
			t.Errorf("a round trip took %v with a delay of 100 ms", took)
		}
		check(n.Heal())
	}

	for node := range 3 {
		n.Down(node)
	}
}

// localSockets opens sockets in this process's network namespace.
type localSockets struct{}

func (localSockets) listen(_ int, address string) (net.Listener, error) {
	return net.Listen("tcp", address)
}
func (localSockets) dial(_ int, address string) (net.Conn, error) { return net.Dial("tcp", address) }

func TestRelays(t *testing.T) {
	n, err := openRelays(3)
	if err != nil {
		t.Fatal(err)
	}
	testNetwork(t, n, localSockets{})
	if c, err := n.Dial(context.Background(), "tcp", n.Reach(0).Raft); err == nil {
		c.Close()
		t.Error("dialing a node that is down succeeded")
	}
}

// The proxy for a Raft port forwards connections that have no valid preface.
func TestRelaysForwardInvalidPreface(t *testing.T) {
	n, err := openRelays(1)
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	if err := n.Up(0); err != nil {
		t.Fatal(err)
	}
	echo(t, n, localSockets{}, 0)
	for _, garbage := range []string{"GET / HTTP/1.1", "WRRN\x01\x01\x00\x01\xff and more"} {
		c, err := n.Dial(t.Context(), "tcp", n.Reach(0).Raft)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		if !roundTrip(t, c, garbage, arrivalTimeout) {
			t.Errorf("%q did not reach the node", garbage)
		}
	}
}

// A proxy attributes gossip packets to their sender, so that they can be cut.
func TestRelaysCutGossipPackets(t *testing.T) {
	n, err := openRelays(2)
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	var nodes []net.PacketConn
	for i := range 2 {
		c, err := net.ListenPacket("udp", n.Listen(i).Gossip)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		nodes = append(nodes, c)
		if err := n.Up(i); err != nil {
			t.Fatal(err)
		}
	}
	to, err := net.ResolveUDPAddr("udp", n.Reach(1).Gossip)
	if err != nil {
		t.Fatal(err)
	}
	arrives := func(timeout time.Duration) bool {
		if _, err := nodes[0].WriteTo([]byte("x"), to); err != nil {
			t.Fatal(err)
		}
		_ = nodes[1].SetReadDeadline(time.Now().Add(timeout))
		_, _, err := nodes[1].ReadFrom(make([]byte, 10))
		return err == nil
	}
	if !arrives(arrivalTimeout) {
		t.Error("a packet was lost on an open route")
	}
	_ = n.Cut(Route{0, 1})
	if arrives(quietPeriod) {
		t.Error("a packet passed a cut route")
	}
}
