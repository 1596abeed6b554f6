package transport

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"io"
	"log/slog"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/warrenmq/warren/cluster/internal/certtest"
	"github.com/warrenmq/warren/cluster/internal/peer"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

const kindEcho = firstAppKind

// socketNode is a Streams on a loopback socket. It echoes streams of kindEcho.
type socketNode struct {
	*Streams
	self        peer.Member
	certificate atomic.Pointer[tls.Certificate]
	roots       atomic.Pointer[x509.CertPool]

	mu     sync.Mutex // guards logged
	logged strings.Builder
}

// startSocketNode starts a node. mode is "off", "accept", "prefer" or "require".
func startSocketNode(t testing.TB, id, mode string, certificate *tls.Certificate, trusted ...*certtest.CA) *socketNode {
	t.Helper()
	isMember := func(string) bool { return true }
	identity, _, err := peer.OpenIdentity(vfs.OS{}, t.TempDir(), id, isMember)
	must(t, err)
	_, _, err = identity.AdoptCluster("cluster")
	must(t, err)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	n := &socketNode{self: peer.Member{NodeID: id, Server: identity.ServerID(), ClusterID: "cluster",
		Raft: listener.Addr().String(), Boots: 1}}
	n.certificate.Store(certificate)
	n.roots.Store(certtest.Pool(trusted...))
	var work sync.WaitGroup
	opt := StreamOptions{Listener: listener, Network: TCP{}, Identity: identity, Book: peer.NewAddressBook(isMember),
		Membership: everyMember{n.self}, Logger: slog.New(slog.NewTextHandler(n, nil)),
		Spawn: func(f func()) bool { work.Go(f); return true }}
	if mode != "off" {
		opt.TLS = &TLS{Certificate: n.certificate.Load, Roots: n.roots.Load, Dial: mode != "accept",
			Require: mode == "require"}
	}
	ctx, cancel := context.WithCancel(context.Background())
	n.Streams = NewStreams(ctx, opt)
	n.Handle(kindEcho, func(_ peer.Member, c net.Conn) {
		defer c.Close()
		_, _ = io.Copy(struct{ io.Writer }{c}, struct{ io.Reader }{c})
	})
	work.Go(n.Serve)
	work.Go(n.WatchTrust)
	t.Cleanup(func() { cancel(); n.Shutdown(); work.Wait() })
	return n
}

// securePair returns two nodes in the given mode that trust each other.
func securePair(t testing.TB, mode string) (dialer, listener *socketNode) {
	ca := certtest.NewCA(t, "CA")
	return startSocketNode(t, "n1", mode, ca.Issue("n1"), ca), startSocketNode(t, "n2", mode, ca.Issue("n2"), ca)
}

func (n *socketNode) Write(p []byte) (int, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.logged.Write(p)
}

func (n *socketNode) log() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.logged.String()
}

func (n *socketNode) open(to *socketNode, kind Kind) (net.Conn, error) {
	n.opt.Book.Learn(to.self)
	return n.Open(context.Background(), to.self.Server, kind)
}

// connect opens an echo stream that is closed when the test ends.
func (n *socketNode) connect(t testing.TB, to *socketNode) net.Conn {
	t.Helper()
	c, err := n.open(to, kindEcho)
	must(t, err)
	t.Cleanup(func() { _ = c.Close() })
	return c
}

func echo(c net.Conn) error {
	if _, err := c.Write([]byte("ping")); err != nil {
		return err
	}
	_, err := io.ReadFull(c, make([]byte, 4))
	return err
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func eventually(t *testing.T, what string, cond func() bool) {
	t.Helper()
	for end := time.Now().Add(time.Minute); !cond(); <-time.After(2 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("timed out waiting for %s", what)
		}
	}
}

// everyMember is a Membership that admits every peer.
type everyMember struct{ self peer.Member }

func (m everyMember) Self() peer.Member         { return m.self }
func (everyMember) IsEmpty() bool               { return false }
func (everyMember) IsMember(string) bool        { return true }
func (everyMember) VoterCount() int             { return 2 }
func (everyMember) CheckPeer(peer.Member) error { return nil }
func (everyMember) Joined()                     {}
func (everyMember) Outdated(uint64, string)     {}
func (everyMember) Disconnected(string)         {}
func (everyMember) Superseded(string)           {}
