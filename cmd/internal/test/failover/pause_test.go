//go:build processes

package failover

import (
	"testing"
	"time"
)

// A suspended leader is replaced, and no message is lost or duplicated when it resumes.
func TestLeaderIsPaused(t *testing.T) {
	overlap(t)
	c := startCluster(t, 3)
	load, verify := c.startFanoutLoad()
	leader := c.Leader()
	paused := time.Now()
	leader.Pause()
	load.AwaitConfirms(2000, 20*time.Second)
	gap := load.Gap(paused)
	leader.Resume()
	leader.Ready()
	load.AwaitConfirms(500, 10*time.Second)
	t.Logf("leader paused: no confirm for %v", gap.Round(time.Millisecond))
	if *long && gap > 2500*time.Millisecond { // without -long the machine may be busy
		t.Errorf("no confirm for %v after the leader was paused, want at most 2.5s", gap)
	}
	verify()
}

// Restarting each node in turn with SIGTERM loses no message.
func TestRollingRestart(t *testing.T) {
	overlap(t)
	c := startCluster(t, 3)
	load, verify := c.startFanoutLoad()
	for _, n := range c.nodes {
		isLeader := n == c.Leader()
		began := time.Now()
		n.Stop()
		stopped := time.Since(began)
		n.Start()
		n.Ready()
		load.AwaitConfirms(500, 10*time.Second)
		t.Logf("%s (leader: %v) stopped at %s within %v and restarted: no confirm for %v", n.id, isLeader, began.Format("05.000"),
			stopped.Round(time.Millisecond), load.Gap(began).Round(time.Millisecond))
	}
	verify()
}
