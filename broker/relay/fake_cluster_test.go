package relay

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// testTimeout limits waits for events that should happen promptly, even on a loaded machine.
const testTimeout = time.Minute

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// fakeCluster is a cluster without Raft whose leader the test chooses.
type fakeCluster struct {
	work sync.WaitGroup // tracks the stream handlers

	mu           sync.Mutex
	leader       string
	term         uint64
	serving      bool
	changed      chan struct{}
	handlers     map[string]map[cluster.StreamKind]func(cluster.Member, net.Conn)
	streams      map[string][]net.Conn // inbound streams by node
	dead         map[string]bool
	dialled      int
	heard        map[string]time.Time         // last contact by node
	sockets      map[string]int               // client sockets by node
	maxSockets   int                          // maximum number of client sockets per node
	preHandshake map[string]map[net.Conn]bool // pre-handshake connections by node
}

func newFakeCluster() *fakeCluster {
	return &fakeCluster{changed: make(chan struct{}), handlers: map[string]map[cluster.StreamKind]func(cluster.Member, net.Conn){},
		streams: map[string][]net.Conn{}, heard: map[string]time.Time{}, dead: map[string]bool{}, sockets: map[string]int{}, maxSockets: 1000, preHandshake: map[string]map[net.Conn]bool{}}
}

// lead makes a node the leader in a new term. The empty name means that there is no leader.
func (n *fakeCluster) lead(server string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.leader, n.serving = server, true
	n.term++
	close(n.changed)
	n.changed = make(chan struct{})
}

// kill simulates kill -9 of a node. If that node was the leader, the other nodes still consider it
// the leader.
func (n *fakeCluster) kill(server string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.dead[server] = true
	for _, c := range n.streams[server] {
		_ = c.Close()
	}
}

// fakeNode is one node of a fakeCluster. It implements Broker and Node.
type fakeNode struct {
	*fakeCluster
	name string
}

func (r *fakeNode) Leadership() cluster.Leadership {
	r.mu.Lock()
	defer r.mu.Unlock()
	l := cluster.Leadership{Term: r.term, Local: r.leader == r.name, Server: r.leader}
	l.Leader.NodeID = r.leader
	return l
}

func (r *fakeNode) Where() broker.Where {
	r.mu.Lock()
	defer r.mu.Unlock()
	return broker.Where{Serving: r.leader == r.name && r.serving}
}

func (r *fakeNode) Changed() <-chan struct{} {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.changed
}

func (r *fakeNode) Enter(sockets int) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.sockets[r.name]+sockets > r.maxSockets {
		return false
	}
	r.sockets[r.name] += sockets
	return true
}

func (r *fakeNode) Leave(sockets int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.sockets[r.name] -= sockets
}

func (r *fakeNode) Await(c net.Conn) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.preHandshake[r.name] == nil {
		r.preHandshake[r.name] = map[net.Conn]bool{}
	}
	r.preHandshake[r.name][c] = true
}

func (r *fakeNode) Greeted(c net.Conn) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.preHandshake[r.name], c)
}

func (r *fakeNode) Heard(server string) time.Time {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.heard[server]
}

// recordContact records that the other nodes have just heard from server.
func (n *fakeCluster) recordContact(server string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.heard[server] = time.Now()
}

func (r *fakeNode) HandleStream(kind cluster.StreamKind, handler func(cluster.Member, net.Conn)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.handlers[r.name] == nil {
		r.handlers[r.name] = map[cluster.StreamKind]func(cluster.Member, net.Conn){}
	}
	r.handlers[r.name][kind] = handler
}

func (r *fakeNode) DialStream(ctx context.Context, server string, kind cluster.StreamKind) (net.Conn, error) {
	near, far, err := pair()
	if err != nil {
		return nil, err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.dialled++
	handler := r.handlers[server][kind]
	if handler == nil || r.dead[server] {
		_, _ = near.Close(), far.Close()
		if r.handlers[server] != nil && !r.dead[server] {
			return nil, &cluster.RefusedError{Server: server, Reason: "no handler"}
		}
		return nil, errors.New("connection refused")
	}
	r.streams[server] = append(r.streams[server], far)
	r.work.Go(func() { handler(cluster.Member{NodeID: r.name, Server: r.name}, far) })
	return near, nil
}

// pair returns both ends of a TCP connection.
func pair() (near, far net.Conn, err error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, nil, err
	}
	defer l.Close()
	if near, err = net.Dial("tcp", l.Addr().String()); err != nil {
		return nil, nil, err
	}
	far, err = l.Accept()
	return near, far, err
}

// frontFunc adapts a function to the Front interface.
type frontFunc func(c net.Conn)

func (f frontFunc) ServeConn(c net.Conn) { f(c) }

// echoFront returns a front end that reads a protocol header, sends connection.start with its name
// and the client's addresses, and then echoes frames. A frame of type 99 makes it close the socket
// without connection.close.
func echoFront(name string) frontFunc {
	return func(c net.Conn) {
		defer c.Close()
		_ = c.SetDeadline(time.Now().Add(testTimeout))
		if _, err := io.ReadFull(c, make([]byte, headerSize)); err != nil {
			return
		}
		_, _ = c.Write(start(name + " " + c.RemoteAddr().String() + " " + c.LocalAddr().String()))
		for {
			f, err := readFrame(c)
			if err != nil || f[0] == 99 {
				return
			}
			if _, err := c.Write(f); err != nil {
				return
			}
		}
	}
}

// start encodes a connection.start that carries text in its mechanisms field.
func start(text string) []byte {
	m := amqp091.ConnectionStart{VersionMinor: 9, Mechanisms: text}
	return m.AppendFrame(nil, 0)
}

func frame(kind byte, payload []byte) []byte {
	b := []byte{kind, 0, 1}
	b = binary.BigEndian.AppendUint32(b, uint32(len(payload)))
	return append(append(b, payload...), 0xCE)
}

func readFrame(r io.Reader) ([]byte, error) {
	head := make([]byte, frameHeaderSize)
	if _, err := io.ReadFull(r, head); err != nil {
		return nil, err
	}
	size := binary.BigEndian.Uint32(head[3:])
	if size > 1<<20 {
		return nil, errors.New("invalid frame size")
	}
	f := append(head, make([]byte, size+1)...)
	_, err := io.ReadFull(r, f[frameHeaderSize:])
	return f, err
}

// node is a relay server with its listener.
type node struct {
	*fakeNode
	server  *Server
	address string
	close   func()
}

// start runs a relay on the named node until the test ends.
func (n *fakeCluster) start(t *testing.T, name string, front Front) *node {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	noError(t, err)
	r := &fakeNode{n, name}
	s := NewServer(r, r, front, nil)
	var work sync.WaitGroup
	work.Go(func() { _ = s.Serve(l) })
	out := &node{fakeNode: r, server: s, address: l.Addr().String()}
	out.close = sync.OnceFunc(func() {
		_ = l.Close()
		ctx, cancel := context.WithTimeout(context.Background(), 3*time.Second)
		defer cancel()
		s.Close(ctx)
		work.Wait()
	})
	t.Cleanup(func() {
		n.kill(name)
		out.close()
		n.work.Wait()
		r.mu.Lock()
		defer r.mu.Unlock()
		if left, silent := r.sockets[name], len(r.preHandshake[name]); left != 0 || silent != 0 {
			t.Errorf("node %s still counts %d sockets and %d pre-handshake connections", name, left, silent)
		}
	})
	return out
}

// connect dials a node.
func connect(t *testing.T, n *node) net.Conn {
	t.Helper()
	c, err := net.Dial("tcp", n.address)
	noError(t, err)
	t.Cleanup(func() { _ = c.Close() })
	_ = c.SetDeadline(time.Now().Add(testTimeout))
	return c
}

// greet dials a node, sends the protocol header and returns the text in connection.start.
func greet(t *testing.T, n *node) (net.Conn, string) {
	t.Helper()
	c := connect(t, n)
	if _, err := c.Write(amqp091.ProtocolHeader[:]); err != nil {
		t.Fatal(err)
	}
	return c, expectStart(t, c)
}

func expectStart(t *testing.T, c net.Conn) string {
	t.Helper()
	var m amqp091.ConnectionStart
	noError(t, m.Decode([]byte(expect(t, c, amqp091.ConnectionStartID))))
	return m.Mechanisms
}

// expect reads a method frame and returns its arguments.
func expect(t *testing.T, c net.Conn, want amqp091.MethodID) string {
	t.Helper()
	f, err := readFrame(c)
	if err != nil {
		t.Fatalf("waiting for %v: %v", want, err)
	}
	if got := connectionMethod(f); got != want {
		t.Fatalf("got %v, want %v: %q", got, want, f)
	}
	return string(f[frameHeaderSize+4 : len(f)-1])
}

// expectForced expects connection.close with code 320 followed by EOF, and returns the reply text.
func expectForced(t *testing.T, c net.Conn) string {
	t.Helper()
	a := expect(t, c, amqp091.ConnectionCloseID)
	if code := binary.BigEndian.Uint16([]byte(a)); code != uint16(amqp091.ConnectionForced) {
		t.Fatalf("got close code %d with arguments %q, want 320", code, a)
	}
	if _, err := readFrame(c); !errors.Is(err, io.EOF) {
		t.Fatalf("got %v after connection.close, want EOF", err)
	}
	return a[3 : len(a)-4]
}
