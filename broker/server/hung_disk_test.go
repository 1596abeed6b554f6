package server_test

import (
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/internal/test/nodetest"
	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/fsm/store/vfs"
	"github.com/warrenmq/warren/protocol/amqp091"
)

// When the leader's disk hangs, another node must take over, serve clients through both remaining
// nodes, and keep all confirmed messages.
func TestHungDisk(t *testing.T) {
	inVirtualTime(t, hungDisk)
}

func hungDisk(t *testing.T) {
	disks := map[string]*vfs.Fault{}
	nodes := startNodes(t, 3, nodetest.OnDisk(t.TempDir()), func(c *server.Config) {
		disks[c.Cluster.NodeID] = vfs.Faulty(c.Cluster.Files)
		c.Cluster.Files, c.Cluster.DiskTimeout = disks[c.Cluster.NodeID], 2*time.Second
	})
	leader, followers := nodes.Roles()
	ch := nodes.dial(followers[0]).Channel(1)
	q := ch.Queue("q")
	ch.Confirm()
	ch.PutWith("", q, "kept", amqp091.Properties{DeliveryMode: 2})
	ch.Settled(1, 1)

	hang := make(chan struct{})
	t.Cleanup(func() { close(hang) }) // runs before the nodes are stopped
	disks[leader.ID].Add(vfs.Rule{Op: vfs.OpSync, Count: -1, Hang: hang})
	ch.Put("", q, "in doubt")
	began := time.Now()
	select {
	case <-leader.Node().Failed():
	case <-time.After(10 * time.Second):
		t.Fatal("the watchdog did not detect the hung disk")
	}
	next := nodes.LeaderOf(followers...)
	if next == leader {
		t.Fatal("the node with the hung disk is still the leader")
	}
	for _, n := range followers {
		again := nodes.dial(n).Channel(1)
		again.Confirm()
		again.PutWith("", q, "more", amqp091.Properties{DeliveryMode: 2})
		again.Settled(1, 1)
	}
	if d := nodes.dial(next).Channel(1).MustGet(q); d.Text() != "kept" {
		t.Errorf("got first message %q, want kept", d.Text())
	}
	t.Logf("clients were served %v after the leader's disk hung", time.Since(began).Round(time.Millisecond))
}
