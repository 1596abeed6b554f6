package simulation

import (
	"context"
	"path"
	"testing"
	"time"

	"github.com/warrenmq/warren/client"
)

// loseFiles takes the message files of all snapshots from a node that is down.
func (c *Cluster) loseFiles(t *testing.T, i int) {
	t.Helper()
	disk, snapshots := c.machines[i].disk, path.Join(dataDir, "snapshots")
	ids, _ := disk.ReadDir(snapshots)
	lost := 0
	for _, id := range ids {
		files, _ := disk.ReadDir(path.Join(snapshots, id, "files"))
		for _, file := range files {
			if err := disk.Remove(path.Join(snapshots, id, "files", file)); err != nil {
				t.Fatal(err)
			}
			lost++
		}
	}
	if lost == 0 {
		t.Fatal("no snapshot has message files")
	}
}

// TestANodeThatLacksMessagesHelpsOneThatIsBehind: the leader goes for good when one of the others lacks messages, and the other one lacks the
// end of the log. Together they have everything.
func TestANodeThatLacksMessagesHelpsOneThatIsBehind(t *testing.T) {
	withMessages(t, func(ctx context.Context, c *Cluster, _ *client.Connection, ch *client.Channel) {
		const late = 20
		leader := c.Leader()
		hurt, behind := (leader+1)%Nodes, (leader+2)%Nodes
		c.Crash(hurt, 0)
		c.loseFiles(t, hurt)
		if err := c.Start(hurt); err != nil {
			t.Fatal(err)
		}
		if !await(2*time.Second, c.Server(hurt).Node().CaughtUp) {
			t.Fatal("it does not follow")
		}
		for _, name := range []string{c.Names()[leader], c.Names()[hurt]} {
			c.Net.Cut(name, c.Names()[behind])
			c.Net.Cut(c.Names()[behind], name)
		}
		for range late {
			if _, err := ch.Publish(ctx, "", "q", client.Message{Body: []byte("late")}); err != nil {
				t.Fatal(err)
			}
		}
		if _, missing := c.Server(hurt).Machine().Damaged(); !missing {
			t.Fatal("it has been repaired already")
		}
		for _, m := range c.Server(leader).Node().Status(ctx) {
			if m.NodeID == c.Names()[hurt] && (!m.Reachable || m.HashIndex != 0) {
				t.Errorf("a node that lacks messages has a state hash at index %d for others to compare", m.HashIndex)
			}
		}
		c.Crash(leader, 0)
		c.Net.Heal()
		if !await(10*time.Second, func() bool { return c.Leader() >= 0 }) { // either: the other may be repaired before it has been handed on
			t.Fatal("two of three nodes are there, and nobody leads")
		}
		if !await(time.Minute, func() bool {
			_, missing := c.Server(hurt).Machine().Damaged()
			q, _ := c.Server(hurt).Machine().Queue(1, "q")
			return !missing && q.Messages == messages+late && !c.Server(hurt).Node().Quarantined()
		}) {
			t.Error("it has not got its messages back")
		}
	})
}
