package webtest

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/cluster"
	"github.com/warrenmq/warren/cluster/clustertest"
	"github.com/warrenmq/warren/fsm/store/vfs"
)

// Cluster is a running cluster. It stops when the test ends.
type Cluster struct {
	Nodes []*Node

	t       *testing.T
	network *clustertest.Network
}

// Node is a member of a Cluster.
type Node struct {
	*server.Server
	ID   string
	Stop func() // stops the node gracefully and waits for it

	t      *testing.T
	config server.Config
}

// Restart stops the node if it runs, and starts it on the same data.
func (n *Node) Restart() {
	n.t.Helper()
	n.Stop()
	s, err := server.New(n.config)
	if err != nil {
		n.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	var work sync.WaitGroup
	work.Go(func() { _ = s.Run(ctx) })
	n.Server, n.Stop = s, func() { cancel(); work.Wait() }
	n.t.Cleanup(n.Stop)
}

// Start starts a cluster whose default user is Root, without waiting for a leader. Each function in
// configure may change the settings of every node.
func Start(t *testing.T, configure ...func(*server.Config)) *Cluster {
	t.Helper()
	const size = 3
	c, gossip := &Cluster{t: t, network: clustertest.NewNetwork()}, clustertest.NewDirectory()
	c.network.Delay(10 * time.Microsecond) // lets virtual time advance during retry loops
	for i := range size {
		id := fmt.Sprintf("n%d", i+1)
		config := server.Config{NativeAddr: id + ":5670", HTTPAddr: id + ":15672",
			Broker: broker.Config{DefaultUser: Root, DefaultPassword: Password, AuditEvery: 24 * time.Hour},
			Cluster: cluster.Config{NodeID: id, DataDir: t.TempDir(), RaftAddr: id + ":5680",
				GossipAddr: id + ":5690", BootstrapExpect: size, Network: c.network.Machine(id),
				Discovery: gossip.Join, Files: withoutSync(), SegmentBytes: 1 << 20}}
		for _, f := range configure {
			f(&config)
		}
		n := &Node{ID: id, Stop: func() {}, t: t, config: config}
		n.Restart()
		c.Nodes = append(c.Nodes, n)
	}
	return c
}

// withoutSync returns the host's file system without fsync, which would dominate the run time.
func withoutSync() vfs.FS {
	return vfs.Hook(vfs.OS{}, func(op vfs.Op, _ string, size int, call func(int) error) error {
		if op == vfs.OpSync {
			return nil
		}
		return call(size)
	})
}

// Await waits for up to a minute of virtual time until done returns true.
func (c *Cluster) Await(what string, done func() bool) {
	c.t.Helper()
	for deadline := time.Now().Add(time.Minute); !done(); <-time.After(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			c.t.Fatalf("timed out waiting for %s", what)
		}
	}
}

// Roles waits until a leader serves clients and all other nodes know it.
func (c *Cluster) Roles() (leader *Node, followers []*Node) {
	c.t.Helper()
	c.Await("a leader", func() bool {
		i := slices.IndexFunc(c.Nodes, func(n *Node) bool { return n.Broker().Where().Serving })
		if i < 0 {
			return false
		}
		leader, followers = c.Nodes[i], slices.Delete(slices.Clone(c.Nodes), i, i+1)
		return !slices.ContainsFunc(followers, func(n *Node) bool { return n.Broker().Where().NodeID != leader.ID })
	})
	return leader, followers
}
