package simulation

import (
	"context"
	"path"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/client"
)

// isIntact reports whether a node can read all messages that withMessages published.
func (c *Cluster) isIntact(i int) bool {
	m := c.Server(i).Machine()
	q, _ := m.Queue(1, "q")
	if corrupt, missing := m.Damaged(); q.Messages != messages || missing || len(corrupt) > 0 || !c.Server(i).Node().CaughtUp() {
		return false
	}
	out, _, err := m.Read(q.Number, 1, 2*messages, 1<<30, nil)
	return err == nil && len(out) == messages
}

func (c *Cluster) allIntact() bool { return c.isIntact(0) && c.isIntact(1) && c.isIntact(2) }

// replace restarts a node with an empty disk.
func (c *Cluster) replace(t *testing.T, i int) {
	t.Helper()
	c.Crash(i, 0)
	c.Wipe(i)
	noError(t, c.Start(i))
}

// corruptMessage flips a bit of one message in a node's message files.
func (c *Cluster) corruptMessage(t *testing.T, i int, body string) {
	t.Helper()
	if corruptBody(t, c.machines[i].disk, path.Join(dataDir, "messages"), body) == 0 {
		t.Fatal("no file has the message")
	}
}

// A repair must be durable. A message is corrupted on the leader, the other two nodes are replaced,
// and all nodes lose power once each has all messages again.
func TestRepairIsDurable(t *testing.T) {
	withMessages(t, func(_ context.Context, c *Cluster, _ *client.Connection, _ *client.Channel) {
		leader := c.Leader()
		c.corruptMessage(t, leader, "body 042 ")
		for step := 1; step < Nodes; step++ {
			i := (leader + step) % Nodes
			c.replace(t, i)
			if !await(2*time.Minute, func() bool { return c.isIntact(i) && len(c.Server(i).Node().Voters()) == Nodes }) {
				t.Fatalf("node %d did not receive all messages", i)
			}
		}
		if !await(2*time.Minute, c.allIntact) {
			t.Fatal("not all nodes have all messages")
		}
		for i := range Nodes {
			c.Crash(i, 0)
		}
		for i := range Nodes {
			noError(t, c.Start(i))
		}
		if !await(2*time.Minute, c.allIntact) {
			t.Error("not all nodes have all messages after the power cut")
		}
	})
}

// The cluster must recover as long as each message has an intact copy on some node.
func TestTwoCorruptNodesAndAnEmptyOneRecover(t *testing.T) {
	withMessages(t, func(_ context.Context, c *Cluster, _ *client.Connection, _ *client.Channel) {
		leader := c.Leader()
		c.corruptMessage(t, leader, "body 042 ")
		c.corruptMessage(t, (leader+1)%Nodes, "body 142 ")
		c.replace(t, (leader+2)%Nodes)
		if !await(5*time.Minute, c.allIntact) {
			t.Error("not all nodes have all messages")
		}
	})
}

// A leadership transfer must not stall publishing if it picks a follower that has just crashed.
func TestLeadershipTransferAfterFollowerCrash(t *testing.T) {
	for step := 1; step < Nodes; step++ {
		withMessages(t, func(ctx context.Context, c *Cluster, _ *client.Connection, ch *client.Channel) {
			leader := c.Leader()
			time.Sleep(time.Second) // let both followers catch up
			c.Crash((leader+step)%Nodes, 0)
			time.Sleep(100 * time.Millisecond) // one heartbeat has failed, but the follower still counts as live
			synctest.Wait()
			began := time.Now()
			_ = c.Server(leader).Node().TransferLeadership(ctx) // if this fails, the node remains the leader
			if _, err := ch.Publish(ctx, "", "q", client.Message{Body: []byte("x")}); err != nil {
				t.Fatal(err)
			}
			if took := time.Since(began); took > 10*time.Second {
				t.Errorf("no publish was confirmed for %v", took)
			}
		})
	}
}
