//go:build processes

package failover

import (
	"slices"
	"testing"
	"time"

	"github.com/warrenmq/warren/client"
)

// A follower whose next log entry has been truncated catches up by installing a snapshot, and ends
// with the same state as its peers.
func TestFollowerCatchesUpFromSnapshot(t *testing.T) {
	overlap(t)
	c := startCluster(t, 3, "--snapshot-log-bytes", "2MiB", "--segment-size", "1MiB")
	c.Declare("kept", "churned")
	lagging := c.Followers()[0]
	lagging.Ready()
	left := lagging.Metric("warren_raft_applied_index")
	lagging.Kill()
	leader := c.Leader()
	ch := c.Channel()
	body := make([]byte, 8<<10)
	for round := 0; ; round++ {
		var confirms []*client.Confirm
		for i := range 512 {
			// The log is kept while it is smaller than a snapshot, which includes the trash.
			queue := []string{"kept", "churned", "unroutable", "unroutable"}[i%4]
			confirm, err := ch.PublishAsync(t.Context(), "", queue, client.Message{AllowUnroutable: true, Body: body})
			c.check(err)
			confirms = append(confirms, confirm)
		}
		for _, confirm := range confirms {
			_, err := confirm.Wait(t.Context())
			c.check(err)
		}
		_, err := ch.Purge(t.Context(), "churned")
		c.check(err)
		// The log is kept back to the older of two snapshots, so both must be past the follower's
		// index.
		if leader.Metric("warren_snapshot_index") > left && round >= 5 {
			break
		}
		if round == 50 {
			t.Fatal("no snapshot was taken")
		}
	}
	began := time.Now()
	lagging.Start()
	lagging.Ready()
	s := c.AwaitConverged()
	t.Logf("caught up %v after starting: %d members at index %d with state hash %s", time.Since(began).Round(time.Millisecond),
		len(s.Members), s.Members[0].StateHashIndex, s.Members[0].StateHash)
	// Search all logs, because the leader may have changed.
	if !slices.ContainsFunc(c.nodes, func(n *node) bool { return n.Logged("sending a snapshot") }) {
		t.Errorf("%s caught up from the log, want a snapshot installation", lagging.id)
	}
	// The follower must also be able to restart from the installed snapshot.
	lagging.Kill()
	lagging.Start()
	lagging.Ready()
	c.AwaitConverged()
}
