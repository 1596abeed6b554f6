package simulation

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"path"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/client"
	"github.com/warrenmq/warren/fsm/store/vfs"
	"github.com/warrenmq/warren/protocol/native"
)

// messages is how many withMessages publishes.
const messages = 200

// withMessages has a queue "q" with messages in a cluster whose nodes have taken snapshots of them, so that they are read from the disk.
func withMessages(t *testing.T, do func(ctx context.Context, c *Cluster, conn *client.Connection, ch *client.Channel)) {
	synctest.Test(t, func(t *testing.T) {
		c := NewCluster(1, logger())
		for i := range Nodes {
			if err := c.Start(i); err != nil {
				t.Fatal(err)
			}
		}
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		conn, err := client.Dial(ctx, c.Addresses(), client.WithDialer(c.Net.Attach("c1").Dial))
		if err != nil {
			t.Fatal(err)
		}
		ch, err := conn.Channel(ctx)
		if err != nil {
			t.Fatal(err)
		}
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
	})
}

// TestADamagedMessageFileOfTheLeaderStopsNobody lets a leader send a snapshot with a record that has rotted on its disk:
// the node that installs it starts, now and after a restart, and gets the message from the third.
func TestADamagedMessageFileOfTheLeaderStopsNobody(t *testing.T) {
	withMessages(t, func(_ context.Context, c *Cluster, _ *client.Connection, _ *client.Channel) {
		leader := c.Leader()
		if n := rotBody(t, c.machines[leader].disk, path.Join(dataDir, "snapshots"), "body 042 "); n == 0 {
			t.Fatal("no snapshot of the leader has the message")
		}
		hurt := (leader + 1) % Nodes
		c.Crash(hurt, 0)
		c.Wipe(hurt)
		for range 2 {
			if err := c.Start(hurt); err != nil {
				t.Fatal(err)
			}
			if !await(votesWithin, func() bool {
				m := c.Server(hurt).Machine()
				q, _ := m.Queue(1, "q")
				damaged, missing := m.Damaged()
				return q.Messages == messages && !missing && len(damaged) == 0 && c.Server(hurt).Node().CaughtUp()
			}) {
				q, _ := c.Server(hurt).Machine().Queue(1, "q")
				damaged, missing := c.Server(hurt).Machine().Damaged()
				t.Fatalf("%d messages of %d, damaged %v, missing %t", q.Messages, messages, damaged, missing)
			}
			c.Crash(hurt, 0)
		}
	})
}

// TestAnUnreadablePlaceOfTheLeaderKeepsNobodyOut: a leader whose disk cannot read a message file cannot send its state either. It must notice and
// get a sound one from the third node, or an emptied one would never get back in.
func TestAnUnreadablePlaceOfTheLeaderKeepsNobodyOut(t *testing.T) {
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
		hurt := (leader + 1) % Nodes
		c.Crash(hurt, 0)
		c.Wipe(hurt)
		if err := c.Start(hurt); err != nil {
			t.Fatal(err)
		}
		if !await(votesWithin, func() bool {
			q, _ := c.Server(hurt).Machine().Queue(1, "q")
			return q.Messages == messages && c.Server(hurt).Node().CaughtUp()
		}) {
			t.Fatal("the emptied node is not back")
		}
	})
}

// TestTwoDamagedNodesDoNotPassLeadershipOn for ever while the third is down: neither has all that the other one lacks.
func TestTwoDamagedNodesDoNotPassLeadershipOn(t *testing.T) {
	withMessages(t, func(ctx context.Context, c *Cluster, conn *client.Connection, _ *client.Channel) {
		first := c.Leader()
		second, third := (first+1)%Nodes, (first+2)%Nodes
		c.Crash(third, 0)
		for i, body := range map[int]string{first: "body 042 ", second: "body 142 "} {
			disk := c.machines[i].disk
			places := map[string]int64{}
			findBody(t, disk, path.Join(dataDir, "messages"), body, func(name string, at int64) error { places[name] = at; return nil })
			if len(places) == 0 {
				t.Fatalf("no file of %d has %q", i, body)
			}
			for name, at := range places {
				disk.Spoil(name, at)
			}
		}
		term := c.Server(first).Node().Leadership().Term
		for ctx.Err() == nil {
			if err := conn.Peek(ctx, "q", client.Peek{}, func(*client.Peeked) error { return nil }); err == nil {
				t.Fatal("nothing is damaged")
			}
			time.Sleep(time.Second)
		}
		if now := c.Server(first).Node().Leadership().Term; now > term+3 {
			t.Errorf("the term went from %d to %d", term, now)
		}
		if err := c.Start(third); err != nil {
			t.Fatal(err)
		}
		if !await(votesWithin, func() bool {
			for _, i := range []int{first, second} {
				if damaged, missing := c.Server(i).Machine().Damaged(); missing || len(damaged) > 0 {
					return false
				}
			}
			return true
		}) {
			t.Error("the third node is back, and they are damaged still")
		}
	})
}

// TestWhoAsksForADamagedMessageGetsItFromAnotherNode lets a message rot on the disk of the node that leads, where it is read from.
func TestWhoAsksForADamagedMessageGetsItFromAnotherNode(t *testing.T) {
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
				if n := rotBody(t, cluster.machines[leader].disk, path.Join(dataDir, "messages"), "body 142 "); n == 0 {
					t.Fatal("no message file of the leader has the message")
				}
				if n, err := c.ask(ctx, conn, ch); err != nil || n != messages {
					t.Errorf("%d messages of %d, %v", n, messages, err)
				}
				if cluster.Leader() == leader {
					t.Error("the damaged node leads still: the message was not read from its disk")
				}
			})
		})
	}
}

// rotBody flips a bit of a body wherever it is on a disk and returns how many files that were.
func rotBody(t *testing.T, disk *vfs.Mem, dir, body string) (rotten int) {
	return findBody(t, disk, dir, body, func(name string, at int64) error { return vfs.FlipBit(disk, name, 8*at) })
}

// findBody calls do with each file that has a body, and the body's offset, and returns how many files that were.
func findBody(t *testing.T, disk *vfs.Mem, dir, body string, do func(name string, at int64) error) (found int) {
	names, _ := disk.ReadDir(dir)
	for _, name := range names {
		name = path.Join(dir, name)
		if info, err := disk.Stat(name); err == nil && info.IsDir() {
			found += findBody(t, disk, name, body, do)
			continue
		}
		f, err := disk.OpenFile(name, os.O_RDONLY, 0)
		if err != nil {
			t.Fatal(err)
		}
		data, err := io.ReadAll(f)
		_ = f.Close()
		if err != nil {
			t.Fatal(err)
		}
		if at := bytes.Index(data, []byte(body)); at >= 0 {
			if err := do(name, int64(at)); err != nil {
				t.Fatal(err)
			}
			found++
		}
	}
	return found
}
