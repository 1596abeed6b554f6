package transport

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/cluster/internal/certtest"
	"github.com/warrenmq/warren/cluster/internal/peer"
)

// expectRefusal dials repeatedly, and checks that each side logs its text, rate-limited.
func expectRefusal(t *testing.T, dialer, listener *socketNode, dialerSays, listenerSays string) {
	t.Helper()
	const attempts = 20
	for range attempts {
		if c, err := dialer.open(listener, kindEcho); err == nil {
			_ = c.Close()
			t.Fatal("the connection was accepted")
		}
	}
	for n, want := range map[*socketNode]string{dialer: dialerSays, listener: listenerSays} {
		eventually(t, n.self.NodeID+" to log", func() bool { return n.log() != "" })
		if log := n.log(); !strings.Contains(log, want) || strings.Count(log, "\n") > attempts/2 {
			t.Errorf("%s logged:\n%swant few lines, with %q", n.self.NodeID, log, want)
		}
	}
}

func TestModesInteroperateOrExplain(t *testing.T) {
	modes := []string{"off", "accept", "prefer", "require"}
	ca := certtest.NewCA(t, "CA")
	for _, from := range modes {
		for _, to := range modes {
			t.Run(from+" to "+to, func(t *testing.T) {
				dialer, listener := startSocketNode(t, "n1", from, ca.Issue("n1"), ca),
					startSocketNode(t, "n2", to, ca.Issue("n2"), ca)
				switch encrypts := from == "prefer" || from == "require"; {
				case encrypts && to == "off":
					expectRefusal(t, dialer, listener, reasonTLSOff, reasonTLSOff)
				case !encrypts && to == "require":
					expectRefusal(t, dialer, listener, reasonTLSRequired, reasonTLSRequired)
				default:
					c := dialer.connect(t, listener)
					must(t, echo(c))
					if _, plain := c.(*net.TCPConn); plain == encrypts {
						t.Errorf("got a %T", c)
					}
				}
			})
		}
	}
}

func TestBadCertificateIsExplainedOnBothSides(t *testing.T) {
	ca, other := certtest.NewCA(t, "CA"), certtest.NewCA(t, "other CA")
	for name, test := range map[string]struct {
		certificate        *tls.Certificate
		verifier, presents string // what the two sides log
	}{
		"wrong CA": {other.Issue("bad"), `is signed by \"other CA\", which is not in`, "its CA is not in that node's"},
		"expired": {ca.Issue("bad", func(c *x509.Certificate) { c.NotAfter = time.Now().Add(-time.Hour) }),
			`\"bad\" expired at`, "cluster-cert.pem, which expired at"},
		"not yet valid": {ca.Issue("bad", func(c *x509.Certificate) { c.NotBefore = time.Now().Add(time.Hour) }),
			"is not valid until", "correct the clocks"},
		"of a user": {ca.Issue("bad", func(c *x509.Certificate) { c.ExtKeyUsage = c.ExtKeyUsage[1:] }),
			"not valid for both server and client", "rejected this node's cluster-cert.pem"},
	} {
		start := func(t *testing.T) (good, bad *socketNode) {
			return startSocketNode(t, "good", "require", ca.Issue("good"), ca),
				startSocketNode(t, "bad", "require", test.certificate, ca)
		}
		t.Run(name+" dials", func(t *testing.T) {
			good, bad := start(t)
			expectRefusal(t, bad, good, test.presents, test.verifier)
		})
		t.Run(name+" listens", func(t *testing.T) {
			good, bad := start(t)
			expectRefusal(t, good, bad, test.verifier, test.presents)
		})
	}
}

func TestDialerWithoutCertificateIsRefused(t *testing.T) {
	_, listener := securePair(t, "require")
	c, err := tls.Dial("tcp", listener.self.Raft, &tls.Config{InsecureSkipVerify: true})
	must(t, err)
	defer c.Close()
	_ = writePreface(c, byte(kindEcho), &hello{From: peer.ToWire(listener.self), To: listener.self.Server})
	if _, err := readPreface(c, new(welcome)); err == nil {
		t.Fatal("the handshake was answered")
	}
	eventually(t, "a log line", func() bool { return strings.Contains(listener.log(), "presented no certificate") })
}

func TestPlainDialerLearnsOnlyTheReason(t *testing.T) {
	dialer, listener := securePair(t, "require")
	c, err := net.Dial("tcp", listener.self.Raft)
	must(t, err)
	defer c.Close()
	must(t, writePreface(c, byte(kindEcho), &hello{From: peer.ToWire(dialer.self), To: listener.self.Server}))
	var w welcome
	if status, err := readPreface(c, &w); err != nil || status != statusRefused || w != (welcome{Reason: reasonTLSRequired}) {
		t.Errorf("got status %d, %+v, error %v; want a bare refusal", status, w, err)
	}
}

// Connections that stall inside the TLS handshake count towards the same limit as silent ones.
func TestStalledTLSHandshakesDoNotBlockPeers(t *testing.T) {
	dialer, listener := securePair(t, "require")
	eventually(t, "a node to get through", func() bool { // succeeds at once unless the machine is busy
		for range 2 * MaxHandshakes {
			c, err := net.Dial("tcp", listener.self.Raft)
			must(t, err)
			defer c.Close()
			_, _ = c.Write([]byte{tlsFirstByte})
		}
		c, err := dialer.open(listener, kindEcho)
		return err == nil && c.Close() == nil
	})
	if log := listener.log(); log != "" {
		t.Errorf("logged %s", log)
	}
}

func resumed(c net.Conn) bool { return c.(*tlsConn).tls.ConnectionState().DidResume }

func TestSessionsAndConnectionsEndWithTheirCA(t *testing.T) {
	for _, dropsCA := range []string{"n1", "n2"} {
		t.Run(dropsCA, func(t *testing.T) {
			t.Parallel()
			old, next := certtest.NewCA(t, "old"), certtest.NewCA(t, "next")
			dialer := startSocketNode(t, "n1", "require", old.Issue("n1"), old, next)
			listener := startSocketNode(t, "n2", "require", old.Issue("n2"), old, next)
			first, second := dialer.connect(t, listener), dialer.connect(t, listener)
			if resumed(first) || !resumed(second) {
				t.Fatalf("resumed: %t and %t, want only the second", resumed(first), resumed(second))
			}
			dropping, other := dialer, listener
			if dropsCA == "n2" {
				dropping, other = listener, dialer
			}
			dropping.roots.Store(certtest.Pool(next))
			if c, err := dialer.open(listener, kindEcho); err == nil {
				_ = c.Close()
				t.Error("a session was resumed after its CA was removed")
			}
			eventually(t, "the connections to end", func() bool { return echo(first) != nil && echo(second) != nil })

			other.certificate.Store(next.Issue("renewed"))
			kept := dialer.connect(t, listener)
			dropping.roots.Store(certtest.Pool(next, certtest.NewCA(t, "third")))
			dropping.tls.closeUntrusted()
			must(t, echo(kept))
		})
	}
}

func TestClosedConnectionsAreForgotten(t *testing.T) {
	dialer, listener := securePair(t, "require")
	must(t, dialer.connect(t, listener).Close())
	if _, err := dialer.open(listener, kindEcho+1); err == nil {
		t.Fatal("an unknown stream kind was accepted")
	}
	for _, n := range []*socketNode{dialer, listener} {
		eventually(t, "no tracked connection", func() bool {
			n.tls.mu.Lock()
			defer n.tls.mu.Unlock()
			return len(n.tls.conns) == 0
		})
	}
}

// clientHello returns the first message that a node with the given ID sends over TLS.
func clientHello(t testing.TB, nodeID string) []byte {
	ca := certtest.NewCA(t, "CA")
	near, far := net.Pipe()
	done := make(chan error)
	go func() {
		done <- tls.Client(near, newCredentials(ca.Issue(nodeID), certtest.Pool(ca), nodeID).client).Handshake()
	}()
	b := make([]byte, 8<<10)
	n, err := far.Read(b)
	must(t, err)
	_ = far.Close()
	<-done
	return b[:n]
}

func TestCallerIsNamedInClientHello(t *testing.T) {
	sent := clientHello(t, "Node_1.a")
	id, read, err := ReadCaller(bytes.NewReader(sent))
	if id != "Node_1.a" || !bytes.Equal(read, sent) || err != nil {
		t.Errorf("got %q and %d of %d bytes, error %v", id, len(read), len(sent), err)
	}
}

func FuzzReadCaller(f *testing.F) {
	var plain bytes.Buffer
	must(f, writePreface(&plain, byte(KindRaft), &hello{From: peer.WireMember{NodeID: "n1"}}))
	f.Add(plain.Bytes())
	f.Add(clientHello(f, "n1"))
	f.Fuzz(func(t *testing.T, sent []byte) {
		r := bytes.NewReader(sent)
		_, read, _ := ReadCaller(r)
		if rest, _ := io.ReadAll(r); !bytes.Equal(append(read, rest...), sent) {
			t.Error("the consumed bytes were not all returned")
		}
	})
}

func BenchmarkOpenStream(b *testing.B) {
	for _, mode := range []string{"off", "require"} {
		b.Run(mode, func(b *testing.B) {
			dialer, listener := securePair(b, mode)
			b.ReportAllocs()
			for b.Loop() {
				c, err := dialer.open(listener, kindEcho)
				must(b, err)
				_ = c.Close()
			}
		})
	}
}
