package simulation

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"path"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/fsm/store/vfs"
	"github.com/warrenmq/warren/protocol/native"
)

// messages is the number of messages that withMessages publishes.
const messages = 200

// withMessages runs do against a cluster with messages in the queue "q". The nodes have taken
// snapshots, so they read the messages from disk.
func withMessages(t *testing.T, do func(ctx context.Context, c *Cluster, conn *client.Connection, ch *client.Channel)) {
	synctest.Test(t, func(t *testing.T) { withMessagesInBubble(t, do) })
}

// withMessagesInBubble is withMessages for a test that already runs in virtual time.
func withMessagesInBubble(t *testing.T, do func(context.Context, *Cluster, *client.Connection, *client.Channel)) {
	c := NewCluster(1, logger())
	for i := range Nodes {
		noError(t, c.Start(i))
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	conn, err := client.Dial(ctx, c.Addresses(), client.WithDialer(c.Net.Attach("c1").Dial), client.WithLogger(c.Log))
	noError(t, err)
	ch, err := conn.Channel(ctx)
	noError(t, err)
	if _, err := ch.DeclareQueue(ctx, client.Queue{Name: "q", Durable: true}); err != nil {
		t.Fatal(err)
	}
	for i := range messages {
		if _, err := ch.Publish(ctx, "", "q", client.Message{Body: fmt.Appendf(nil, "body %03d %s", i, strings.Repeat("x", 2000))}); err != nil {
			t.Fatal(err)
		}
		if i%50 == 49 {
			for j := range Nodes {
				_ = c.Server(j).Node().Snapshot()
			}
		}
	}
	do(ctx, c, conn, ch)
	_ = conn.Close(ctx)
	for i := range Nodes {
		if err := c.Stop(i); err != nil {
			t.Error(err)
		}
	}
	c.Wait()
}

// If the leader sends a snapshot with a corrupt record, the receiver must still start, also after a
// restart, and fetch the message from the third node.
func TestCorruptSnapshotFromLeaderIsRepaired(t *testing.T) {
	withMessages(t, func(_ context.Context, c *Cluster, _ *client.Connection, _ *client.Channel) {
		leader := c.Leader()
		if n := corruptBody(t, c.machines[leader].disk, path.Join(dataDir, "snapshots"), "body 042 "); n == 0 {
			t.Fatal("no snapshot of the leader has the message")
		}
		victim := (leader + 1) % Nodes
		c.Crash(victim, 0)
		c.Wipe(victim)
		for range 2 {
			noError(t, c.Start(victim))
			if !await(recoveryTimeout, func() bool {
				m := c.Server(victim).Machine()
				q, _ := m.Queue(1, "q")
				corrupt, missing := m.Damaged()
				return q.Messages == messages && !missing && len(corrupt) == 0 && c.Server(victim).Node().CaughtUp()
			}) {
				q, _ := c.Server(victim).Machine().Queue(1, "q")
				corrupt, missing := c.Server(victim).Machine().Damaged()
				t.Fatalf("got %d of %d messages; corrupt files %v, missing messages %t", q.Messages, messages, corrupt, missing)
			}
			c.Crash(victim, 0)
		}
	})
}

// A leader that cannot read a message file cannot send a snapshot. It must detect this and repair
// itself from the third node, or a wiped node could never rejoin.
func TestWipedNodeRejoinsDespiteLeaderReadError(t *testing.T) {
	withMessages(t, func(_ context.Context, c *Cluster, _ *client.Connection, _ *client.Channel) {
		leader := c.Leader()
		disk := c.machines[leader].disk
		places := map[string]int64{}
		if findBody(t, disk, path.Join(dataDir, "snapshots"), "body 042 ", func(name string, at int64) error { places[name] = at; return nil }) == 0 {
			t.Fatal("no snapshot of the leader has the message")
		}
		for name, at := range places {
			disk.Spoil(name, at)
		}
		victim := (leader + 1) % Nodes
		c.Crash(victim, 0)
		c.Wipe(victim)
		noError(t, c.Start(victim))
		if !await(recoveryTimeout, func() bool {
			q, _ := c.Server(victim).Machine().Queue(1, "q")
			return q.Messages == messages && c.Server(victim).Node().CaughtUp()
		}) {
			t.Fatal("the wiped node did not rejoin")
		}
	})
}

// While the third node is down, two corrupt nodes that cannot repair each other must not pass
// leadership back and forth endlessly.
func TestTwoCorruptNodesDoNotFlapLeadership(t *testing.T) {
	withMessages(t, func(ctx context.Context, c *Cluster, conn *client.Connection, _ *client.Channel) {
		first := c.Leader()
		second, third := (first+1)%Nodes, (first+2)%Nodes
		c.Crash(third, 0)
		for _, i := range []int{first, second} {
			const body = "body 042 "
			disk := c.machines[i].disk
			places := map[string]int64{}
			findBody(t, disk, path.Join(dataDir, "messages"), body, func(name string, at int64) error { places[name] = at; return nil })
			if len(places) == 0 {
				t.Fatalf("no file of node %d contains %q", i, body)
			}
			for name, at := range places {
				disk.Spoil(name, at)
			}
		}
		term := c.Server(first).Node().Leadership().Term
		for ctx.Err() == nil {
			if err := conn.Peek(ctx, "q", client.Peek{}, func(*client.Peeked) error { return nil }); err == nil {
				t.Fatal("peek succeeded despite the corruption")
			}
			time.Sleep(time.Second)
		}
		if now := c.Server(first).Node().Leadership().Term; now > term+3 {
			t.Errorf("the term went from %d to %d", term, now)
		}
		noError(t, c.Start(third))
		if !await(recoveryTimeout, func() bool {
			for _, i := range []int{first, second} {
				if corrupt, missing := c.Server(i).Machine().Damaged(); missing || len(corrupt) > 0 {
					return false
				}
			}
			return true
		}) {
			t.Error("the nodes were not repaired after the third node returned")
		}
	})
}

// A leader has always applied more than its followers while clients publish.
func TestBusyLeaderThatCouldNotStepDownIsRepaired(t *testing.T) {
	withMessages(t, func(ctx context.Context, c *Cluster, _ *client.Connection, ch *client.Channel) {
		node, machine := c.Leader(), c.Server(c.Leader()).Machine()
		c.Crash((node+1)%Nodes, 0)
		c.Crash((node+2)%Nodes, 0)
		machine.FoundDamage("file", 0, "planted")
		time.Sleep(12 * time.Second) // the first repair fails
		busy, stop := context.WithCancel(ctx)
		var publisher sync.WaitGroup
		defer publisher.Wait()
		defer stop()
		publisher.Go(func() {
			for ; busy.Err() == nil; time.Sleep(10 * time.Millisecond) {
				_, _ = ch.Publish(busy, "", "nowhere", client.Message{AllowUnroutable: true})
			}
		})
		c.mustStart(t, (node+1)%Nodes)
		if leader := c.awaitServing(t); leader != node {
			if err := c.Server(leader).Node().TransferLeadership(ctx); err != nil {
				t.Error(err)
			}
		}
		if !await(6*time.Second, func() bool { return c.isIntact(node) }) {
			t.Error("the next repair has failed too")
		}
	})
}

// If a message is corrupt on the leader's disk, a client that reads it must get it from another
// node.
func TestCorruptMessageIsServedByAnotherNode(t *testing.T) {
	for _, c := range []struct {
		name string
		ask  func(ctx context.Context, conn *client.Connection, ch *client.Channel) (n int, err error)
	}{
		{"get", func(ctx context.Context, _ *client.Connection, ch *client.Channel) (n int, err error) {
			for {
				d, err := ch.Get(ctx, "q", false)
				if err != nil || d == nil {
					return n, err
				}
				if err := d.Ack(ctx); err != nil {
					return n, err
				}
				n++
			}
		}},
		{"peek", func(ctx context.Context, conn *client.Connection, _ *client.Channel) (n int, err error) {
			return n, conn.Peek(ctx, "q", client.Peek{}, func(*client.Peeked) error { n++; return nil })
		}},
		{"move", func(ctx context.Context, conn *client.Connection, _ *client.Channel) (n int, err error) {
			tally, err := conn.Move(ctx, client.Move{Queue: "q", Target: native.MoveToNowhere}, nil)
			return int(tally.Moved), err
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			withMessages(t, func(ctx context.Context, cluster *Cluster, conn *client.Connection, ch *client.Channel) {
				leader := cluster.Leader()
				if n := corruptBody(t, cluster.machines[leader].disk, path.Join(dataDir, "messages"), "body 142 "); n == 0 {
					t.Fatal("no message file of the leader has the message")
				}
				if n, err := c.ask(ctx, conn, ch); err != nil || n != messages {
					t.Errorf("got %d of %d messages, error %v", n, messages, err)
				}
				if cluster.Leader() == leader {
					t.Error("the corrupt node is still the leader, so the message was not read from its disk")
				}
			})
		})
	}
}

// corruptBody flips a bit of body in every file under dir that contains it, and returns the number
// of those files.
func corruptBody(t *testing.T, disk *vfs.Mem, dir, body string) (corrupted int) {
	return findBody(t, disk, dir, body, func(name string, at int64) error { return vfs.FlipBit(disk, name, 8*at) })
}

// findBody calls do for each file under dir that contains body, with the body's offset. It returns
// the number of those files.
func findBody(t *testing.T, disk *vfs.Mem, dir, body string, do func(name string, at int64) error) (found int) {
	names, _ := disk.ReadDir(dir)
	for _, name := range names {
		name = path.Join(dir, name)
		if info, err := disk.Stat(name); err == nil && info.IsDir() {
			found += findBody(t, disk, name, body, do)
			continue
		}
		f, err := disk.OpenFile(name, os.O_RDONLY, 0)
		noError(t, err)
		data, err := io.ReadAll(f)
		_ = f.Close()
		noError(t, err)
		if at := bytes.Index(data, []byte(body)); at >= 0 {
			noError(t, do(name, int64(at)))
			found++
		}
	}
	return found
}
