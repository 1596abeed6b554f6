package simulation

import (
	"context"
	"path"
	"testing"
	"time"

	"github.com/warrenmq/warren/client"
)

// loseFiles deletes the message files of all snapshots of a node that is down.
func (c *Cluster) loseFiles(t *testing.T, i int) {
	t.Helper()
	disk, snapshots := c.machines[i].disk, path.Join(dataDir, "snapshots")
	ids, _ := disk.ReadDir(snapshots)
	lost := 0
	for _, id := range ids {
		files, _ := disk.ReadDir(path.Join(snapshots, id, "files"))
		for _, file := range files {
			noError(t, disk.Remove(path.Join(snapshots, id, "files", file)))
			lost++
		}
	}
	if lost == 0 {
		t.Fatal("no snapshot has message files")
	}
}

// The leader fails permanently while one follower is missing messages and the other is missing the
// end of the log. Together they have all data, so the cluster must recover.
func TestCorruptAndLaggingFollowersRecoverTogether(t *testing.T) {
	withMessages(t, func(ctx context.Context, c *Cluster, _ *client.Connection, ch *client.Channel) {
		const late = 20
		leader := c.Leader()
		victim, behind := (leader+1)%Nodes, (leader+2)%Nodes
		c.Crash(victim, 0)
		c.loseFiles(t, victim)
		noError(t, c.Start(victim))
		if !await(2*time.Second, c.Server(victim).Node().CaughtUp) {
			t.Fatal("the corrupted node did not catch up")
		}
		for _, name := range []string{c.Names()[leader], c.Names()[victim]} {
			c.Net.Cut(name, c.Names()[behind])
			c.Net.Cut(c.Names()[behind], name)
		}
		for range late {
			if _, err := ch.Publish(ctx, "", "q", client.Message{Body: []byte("late")}); err != nil {
				t.Fatal(err)
			}
		}
		if _, missing := c.Server(victim).Machine().Damaged(); !missing {
			t.Fatal("the node was repaired too early for this scenario")
		}
		for _, m := range c.Server(leader).Node().Status(ctx) {
			if m.NodeID == c.Names()[victim] && (!m.Reachable || m.HashIndex != 0) {
				t.Errorf("a node with missing messages reports a state hash at index %d, want none", m.HashIndex)
			}
		}
		c.Crash(leader, 0)
		c.Net.Heal()
		// Either node may lead, depending on when the repair completes.
		if !await(10*time.Second, func() bool { return c.Leader() >= 0 }) {
			t.Fatal("no leader was elected although two of three nodes are up")
		}
		if !await(time.Minute, func() bool {
			_, missing := c.Server(victim).Machine().Damaged()
			q, _ := c.Server(victim).Machine().Queue(1, "q")
			return !missing && q.Messages == messages+late && !c.Server(victim).Node().Quarantined()
		}) {
			t.Error("the corrupted node did not recover its messages")
		}
	})
}
