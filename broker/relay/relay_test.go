package relay

import (
	"bytes"
	"errors"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/internal/socket/refusal"
	"github.com/warrenmq/warren/protocol/amqp091"
)

const headerSize = len(amqp091.ProtocolHeader)

func TestLeaderServesAndFollowersRelay(t *testing.T) {
	n := newFakeCluster()
	n.lead("a")
	a, b := n.start(t, "a", echoFront("a")), n.start(t, "b", echoFront("b"))
	for _, at := range []*node{a, b} {
		c, got := greet(t, at)
		if want := "a " + c.LocalAddr().String() + " " + at.address; got != want {
			t.Errorf("through %s the leader saw %q, want %q", at.name, got, want)
		}
		for _, size := range []int{0, 1, 4088, 4089, 5000, busyBuffer - 8, busyBuffer - 7, 300_000, 10} {
			sent := frame(3, bytes.Repeat([]byte{byte(size)}, size))
			go func() { _, _ = c.Write(sent) }()
			if got, err := readFrame(c); err != nil || !bytes.Equal(got, sent) {
				t.Fatalf("sent %d bytes through %s, got %d, error %v", size, at.name, len(got), err)
			}
		}
	}
}

func TestUnsupportedHeaderIsAnsweredLocally(t *testing.T) {
	n := newFakeCluster()
	b := n.start(t, "b", echoFront("b"))
	c := connect(t, b)
	_, _ = io.WriteString(c, "GET / HTTP/1.1\r\n\r\n")
	got := make([]byte, headerSize)
	if _, err := io.ReadFull(c, got); err != nil || string(got) != string(amqp091.ProtocolHeader[:]) {
		t.Fatalf("got %q, %v; want the AMQP protocol header", got, err)
	}
}

func TestLeaderCrashClosesClientWithReason(t *testing.T) {
	n := newFakeCluster()
	n.lead("a")
	n.start(t, "a", echoFront("a"))
	b := n.start(t, "b", echoFront("b"))
	c, _ := greet(t, b)
	n.kill("a")
	if text := expectForced(t, c); text != "CONNECTION_FORCED - the connection to the leader, node 'a', was lost; connect again" {
		t.Error(text)
	}
}

func TestLeaderChangeClosesClientWithReason(t *testing.T) {
	n := newFakeCluster()
	n.lead("a")
	n.start(t, "a", echoFront("a")) // this front end never closes the connection itself
	b := n.start(t, "b", echoFront("b"))
	c, _ := greet(t, b)
	n.lead("b")
	if text := expectForced(t, c); text != "CONNECTION_FORCED - "+leaderChanged {
		t.Error(text)
	}
	if _, got := greet(t, b); !strings.HasPrefix(got, "b ") {
		t.Errorf("got greeting %q, want one from b", got)
	}
}

// If the leader closes a connection deliberately, with or without connection.close, the relay adds
// no close of its own.
func TestLeaderCloseIsForwardedUnchanged(t *testing.T) {
	n := newFakeCluster()
	n.lead("a")
	n.start(t, "a", frontFunc(func(c net.Conn) {
		defer c.Close()
		_, _ = io.ReadFull(c, make([]byte, headerSize))
		_, _ = c.Write(start(""))
		if f, err := readFrame(c); err == nil && f[0] == 1 {
			_, _ = c.Write(refusal.AMQPClose(amqp091.ConnectionForced, "x"))
			n.lead("")
		}
	}))
	b := n.start(t, "b", echoFront("b"))
	mute, _ := greet(t, b)
	_, _ = mute.Write(frame(99, nil))
	if f, err := readFrame(mute); !errors.Is(err, io.EOF) {
		t.Errorf("got %q, %v; want EOF", f, err)
	}
	loud, _ := greet(t, b)
	_, _ = loud.Write(frame(1, nil))
	if text := expectForced(t, loud); text != "CONNECTION_FORCED - x" {
		t.Errorf("got close text %q, want the leader's", text)
	}
}

func TestNewConnectionsWaitForALeader(t *testing.T) {
	n := newFakeCluster()
	b := n.start(t, "b", echoFront("b"))
	n.start(t, "a", echoFront("a"))
	got := make(chan string, 2)
	for _, leader := range []string{"a", "b"} {
		n.lead("")
		c := connect(t, b)
		_, _ = c.Write(amqp091.ProtocolHeader[:])
		go func() {
			f, _ := readFrame(c)
			got <- string(f)
		}()
		awaitPreHandshake(t, b, 1)
		n.lead(leader)
		if s := <-got; !strings.Contains(s, leader+" 127.0.0.1:") {
			t.Errorf("after %s became the leader, got greeting %q", leader, s)
		}
	}
}

func TestClientFailsOverIfLeaderCrashesBeforeResponding(t *testing.T) {
	n := newFakeCluster()
	n.lead("a")
	came := make(chan struct{})
	n.start(t, "a", frontFunc(func(c net.Conn) {
		_, _ = io.ReadFull(c, make([]byte, headerSize))
		close(came)
		_, _ = c.Read(make([]byte, 1))
	}))
	b := n.start(t, "b", echoFront("b"))
	c := connect(t, b)
	_, _ = c.Write(amqp091.ProtocolHeader[:])
	<-came
	n.kill("a")
	n.lead("b")
	if got := expectStart(t, c); !strings.HasPrefix(got, "b ") {
		t.Error(got)
	}
}

func TestClientFailsOverIfLeaderHangsBeforeResponding(t *testing.T) {
	n := newFakeCluster()
	n.lead("a")
	came := make(chan struct{})
	n.start(t, "a", frontFunc(func(c net.Conn) {
		_, _ = io.ReadFull(c, make([]byte, headerSize))
		close(came)
		_, _ = c.Read(make([]byte, 1))
	}))
	b := n.start(t, "b", echoFront("b"))
	n.start(t, "c", echoFront("c"))
	c := connect(t, b)
	_, _ = c.Write(amqp091.ProtocolHeader[:])
	<-came
	n.lead("c")
	if got := expectStart(t, c); !strings.HasPrefix(got, "c ") {
		t.Error(got)
	}
}

func TestClientIsRejectedInHandshakeWithoutLeader(t *testing.T) {
	n := newFakeCluster()
	n.lead("nobody")
	b := n.start(t, "b", echoFront("b"))
	c := connect(t, b)
	_, _ = c.Write(amqp091.ProtocolHeader[:])
	eventually(t, "an attempt to dial the leader", func() bool {
		n.mu.Lock()
		defer n.mu.Unlock()
		return n.dialled > 0
	})
	go b.close() // a shutdown ends the wait for a leader early
	expect(t, c, amqp091.ConnectionStartID)
	_, _ = c.Write(new(amqp091.ConnectionStartOk).AppendFrame(nil, 0))
	expect(t, c, amqp091.ConnectionTuneID)
	_, _ = c.Write(new(amqp091.ConnectionTuneOk).AppendFrame(nil, 0))
	_, _ = c.Write(new(amqp091.ConnectionOpen).AppendFrame(nil, 0))
	if text := expectForced(t, c); !strings.Contains(text, "shutting down") {
		t.Error(text)
	}
}

func TestShutdownClosesRelayedClientsWithReason(t *testing.T) {
	n := newFakeCluster()
	n.lead("a")
	n.start(t, "a", echoFront("a"))
	b := n.start(t, "b", echoFront("b"))
	c, _ := greet(t, b)
	silent := connect(t, b) // a client that sends nothing must not delay the shutdown
	defer silent.Close()
	awaitPreHandshake(t, b, 1)
	go b.close()
	if text := expectForced(t, c); !strings.Contains(text, "shutting down") {
		t.Error(text)
	}
}

// A relayed client counts as two sockets on the follower and one on the leader.
func TestSocketLimitCountsRelayedClients(t *testing.T) {
	n := newFakeCluster()
	n.lead("a")
	n.maxSockets = 3
	a, b := n.start(t, "a", echoFront("a")), n.start(t, "b", echoFront("b"))
	greet(t, b)
	if _, err := readFrame(connect(t, b)); err == nil {
		t.Error("the follower accepted a client above its socket limit")
	}
	greet(t, a)
	greet(t, a)
	if _, err := readFrame(connect(t, a)); err == nil {
		t.Error("the leader accepted a client above its socket limit")
	}
}

// A client that connected before this node became the leader counts as one socket once it is served
// locally.
func TestLocallyServedClientCountsAsOneSocket(t *testing.T) {
	n := newFakeCluster()
	n.maxSockets = 4
	a := n.start(t, "a", echoFront("a"))
	for range 2 {
		_, _ = connect(t, a).Write(amqp091.ProtocolHeader[:])
	}
	awaitPreHandshake(t, a, 2)
	n.lead("a")
	awaitPreHandshake(t, a, 0)
	greet(t, a)
	greet(t, a)
}

func TestSlowClientAppliesBackpressureToLeader(t *testing.T) {
	n := newFakeCluster()
	n.lead("a")
	written := make(chan int, 1)
	n.start(t, "a", frontFunc(func(c net.Conn) {
		defer c.Close()
		_, _ = io.ReadFull(c, make([]byte, headerSize))
		_, _ = c.Write(start(""))
		f, total := frame(3, make([]byte, 100_000)), 0
		for {
			_ = c.SetWriteDeadline(time.Now().Add(500 * time.Millisecond))
			k, err := c.Write(f)
			total += k
			if err != nil {
				written <- total
				return
			}
		}
	}))
	b := n.start(t, "b", echoFront("b"))
	c, _ := greet(t, b)
	if total := <-written; total > 64<<20 {
		t.Errorf("the leader wrote %d bytes to a client that does not read", total)
	}
	_ = c.Close()
}

// Connections dropped at every stage leak nothing. goleak checks the goroutines, and the test's
// cleanup checks the socket counts.
func TestConnectionChurnLeaksNothing(t *testing.T) {
	n := newFakeCluster()
	n.lead("a")
	n.start(t, "a", echoFront("a"))
	b := n.start(t, "b", echoFront("b"))
	var work sync.WaitGroup
	for i := range 200 {
		work.Go(func() {
			c, err := net.Dial("tcp", b.address)
			if err != nil {
				return
			}
			defer c.Close()
			_ = c.SetDeadline(time.Now().Add(testTimeout))
			_, _ = c.Write(amqp091.ProtocolHeader[:min(i%12, headerSize)])
			switch i % 4 {
			case 1:
				_, _ = c.Write(amqp091.ProtocolHeader[:])
				_, _ = readFrame(c)
			case 2:
				_ = c.(*net.TCPConn).CloseWrite()
				_, _ = io.Copy(io.Discard, c)
			case 3:
				_ = c.(*net.TCPConn).SetLinger(0)
			}
		})
		if i == 150 {
			n.lead("b")
			n.lead("a")
		}
	}
	work.Wait()
	awaitPreHandshake(t, b, 0)
	eventually(t, "all connections to be removed", func() bool {
		b.server.mu.Lock()
		defer b.server.mu.Unlock()
		return len(b.server.connections) == 0
	})
}

func awaitPreHandshake(t *testing.T, n *node, want int) {
	t.Helper()
	eventually(t, "the expected number of pre-handshake connections", func() bool {
		n.mu.Lock()
		defer n.mu.Unlock()
		return len(n.preHandshake[n.name]) == want
	})
}

func eventually(t *testing.T, what string, cond func() bool) {
	t.Helper()
	for end := time.Now().Add(testTimeout); !cond(); {
		if time.Now().After(end) {
			t.Fatalf("timed out after %v waiting for %s", testTimeout, what)
		}
		<-time.After(2 * time.Millisecond)
	}
}

func BenchmarkRelay(b *testing.B) {
	near, far, err := pair()
	if err != nil {
		b.Fatal(err)
	}
	up, leader, err := pair()
	if err != nil {
		b.Fatal(err)
	}
	r := &connection{server: &Server{broker: &fakeNode{newFakeCluster(), "b"}}, client: far}
	var work sync.WaitGroup
	work.Go(func() { r.copyToClient(up) })
	work.Go(func() {
		f := bytes.Repeat(frame(3, make([]byte, 256)), 200)
		for range b.N {
			if _, err := leader.Write(f); err != nil {
				return
			}
		}
		_ = leader.Close()
	})
	b.SetBytes(200 * 264)
	for got, buf := 0, make([]byte, 1<<20); got < b.N*200*264; {
		k, err := near.Read(buf)
		if err != nil {
			b.Fatal(err)
		}
		got += k
	}
	_, _ = near.Close(), up.Close()
	work.Wait()
	_ = far.Close()
}

func noError(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
