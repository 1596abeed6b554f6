package server_test

import (
	"context"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/cluster/loopback"
)

const (
	testSecret = "q0Zr7Lw+3kXv/9TbYc1Hs5Ne"
	// otherHost is reserved for documentation, so a node that tries to listen there fails.
	otherHost = "192.0.2.1"
)

// loopbackCluster configures nodes that use real sockets and list each other.
func loopbackCluster(t *testing.T, size int) (nodes []server.Config) {
	addresses, err := loopback.Addresses(2 * size)
	if err != nil {
		t.Fatal(err)
	}
	for i := range size {
		nodes = append(nodes, server.Config{CloseWithin: time.Minute, Cluster: cluster.Config{NodeID: fmt.Sprint("n", i+1),
			DataDir: t.TempDir(), GossipAddr: addresses[i], RaftAddr: addresses[size+i], Join: addresses[:size],
			BootstrapExpect: size, SegmentBytes: 1 << 20, DiskTimeout: time.Minute}})
	}
	return nodes
}

// runNode runs a node until stop is called or the test ends.
func runNode(t *testing.T, c server.Config) (s *server.Server, stop func()) {
	t.Helper()
	s, err := server.New(c)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error)
	go func() { done <- s.Run(ctx) }()
	stop = sync.OnceFunc(func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(stop)
	return s, stop
}

// awaitNoError polls until check returns nil.
func awaitNoError(t *testing.T, check func() error) {
	t.Helper()
	var err error
	if !nodetest.Poll(func() bool {
		err = check()
		return err == nil
	}) {
		t.Fatal(err)
	}
}

func awaitNodesReady(t *testing.T, nodes ...*server.Server) {
	t.Helper()
	for _, s := range nodes {
		awaitNoError(t, func() error { return s.Node().Ready(t.Context()) })
	}
}

// runOnce runs nodes until all are ready, and stops them.
func runOnce(t *testing.T, configs ...server.Config) {
	t.Helper()
	var nodes []*server.Server
	for _, c := range configs {
		s, stop := runNode(t, c)
		defer stop()
		nodes = append(nodes, s)
	}
	awaitNodesReady(t, nodes...)
}

// expectRefusedStart checks that a node exits with the advice, and leaves its directory as it was.
func expectRefusedStart(t *testing.T, c server.Config, advice ...string) {
	t.Helper()
	list := func() map[string]string {
		files := map[string]string{}
		_ = filepath.Walk(c.Cluster.DataDir, func(name string, info fs.FileInfo, err error) error {
			if err == nil {
				files[name] = fmt.Sprint(info.Size(), info.ModTime())
			}
			return nil // a new node has no directory
		})
		return files
	}
	before := list()
	s, err := server.New(c)
	if err == nil {
		ended, cancel := context.WithCancel(t.Context())
		cancel()
		t.Fatalf("the node started, and stopped with the error %v", s.Run(ended))
	}
	for _, want := range advice {
		if !strings.Contains(err.Error(), want) || server.ExitCode(err) != 78 {
			t.Errorf("got status %d, want 78 and %q in: %v", server.ExitCode(err), want, err)
		}
	}
	if after := list(); !maps.Equal(before, after) {
		t.Errorf("the refused start changed the directory:\nbefore: %v\nafter: %v", before, after)
	}
}

func TestPortForOtherHostsNeedsAChoice(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]cluster.Config{
		"Raft":   {RaftAddr: otherHost + ":5680", GossipAddr: "127.0.0.1:0"},
		"gossip": {RaftAddr: "127.0.0.1:0", GossipAddr: otherHost + ":5690"},
	} {
		t.Run(name, func(t *testing.T) {
			c.DataDir = filepath.Join(t.TempDir(), "data")
			expectRefusedStart(t, server.Config{Cluster: c}, name+" port "+otherHost, "/dev/urandom",
				"--cluster-secret-file", "--tls-dir", "--cluster-tls off")
			for _, choice := range []server.NodeTLS{{Mode: cluster.TLSOff}, {Secret: testSecret}} {
				_, err := server.New(server.Config{Cluster: c, NodeTLS: choice})
				if err == nil || !strings.HasPrefix(err.Error(), "listen for") {
					t.Errorf("with %+v, got %v, want an attempt to listen", choice, err)
				}
			}
		})
	}
}

func TestMemberOfAPlainTextClusterIsToldOfThePasses(t *testing.T) {
	t.Parallel()
	nodes := loopbackCluster(t, 2)
	runOnce(t, nodes...)
	for _, c := range nodes {
		c.Cluster.RaftAddr, c.Cluster.Join, c.Cluster.BootstrapExpect = otherHost+":5680", nil, 1
		expectRefusedStart(t, c, "--cluster-tls accept", "--cluster-tls prefer", "--cluster-tls off")
	}
}

func TestSecuredNodeDoesNotReopenWithoutItsSecret(t *testing.T) {
	t.Parallel()
	plain := loopbackCluster(t, 1)[0]
	secured, off := plain, plain
	secured.NodeTLS.Secret, off.NodeTLS.Mode = testSecret, cluster.TLSOff
	runOnce(t, secured)
	expectRefusedStart(t, plain, "last ran with", "--cluster-secret-file", "--cluster-tls off")

	// A start without the ports needs no secret, and does not forget it.
	runOnce(t, server.Config{Cluster: cluster.Config{DataDir: plain.Cluster.DataDir, DiskTimeout: time.Minute}})
	expectRefusedStart(t, plain, "last ran with")

	runOnce(t, off)
	runOnce(t, plain)
}

func TestGuessableSecretIsRefusedBeforeAnyChange(t *testing.T) {
	t.Parallel()
	c := loopbackCluster(t, 1)[0]
	c.NodeTLS.Secret = "hunter2"
	expectRefusedStart(t, c, "could be guessed", "/dev/urandom")
}

func TestSingleNodeOpensNoPortForOtherNodes(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]server.Config{
		"no addresses": {},
		"default addresses": {NodePortsIfNeeded: true,
			Cluster: cluster.Config{RaftAddr: otherHost + ":5680", GossipAddr: otherHost + ":5690"}},
	} {
		c.Cluster.DataDir, c.Cluster.BootstrapExpect, c.Cluster.DiskTimeout = t.TempDir(), 1, time.Minute
		s, _ := runNode(t, c)
		awaitNodesReady(t, s)
		if got := s.NodePorts(); got != (server.NodePorts{Mode: cluster.TLSOff}) {
			t.Errorf("%s: got %+v, want closed ports", name, got)
		}
	}
}

// A node's stored members decide about its ports if its settings do not.
func TestSingleNodeGrowsAndShrinks(t *testing.T) {
	t.Parallel()
	nodes := loopbackCluster(t, 2)
	nodes[0].NodeTLS.Secret, nodes[1].NodeTLS.Secret = testSecret, " "+testSecret+"\n"
	single := nodes[0]
	single.NodePortsIfNeeded, single.Cluster.Join, single.Cluster.BootstrapExpect = true, nil, 1
	runOnce(t, single)
	runOnce(t, nodes...)

	first, stopFirst := runNode(t, single)
	second, stopSecond := runNode(t, nodes[1])
	awaitNodesReady(t, first, second)
	want := server.NodePorts{Raft: single.Cluster.RaftAddr, Gossip: single.Cluster.GossipAddr, Mode: cluster.TLSRequire}
	if got := first.NodePorts(); got != want {
		t.Errorf("got %+v for a member, want %+v", got, want)
	}
	if err := second.Node().Leave(t.Context()); err != nil {
		t.Fatal(err)
	}
	stopSecond()
	stopFirst()

	single.NodeTLS = server.NodeTLS{}
	if got, err := single.NodePorts(); got.Open() || err != nil {
		t.Errorf("got %+v and the error %v for the last member, want closed ports", got, err)
	}
}
