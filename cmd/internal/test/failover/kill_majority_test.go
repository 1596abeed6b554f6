//go:build processes

package failover

import (
	"syscall"
	"testing"
	"time"
)

// Every confirmed message survives a crash of all nodes, even if they restart on different ports.
func TestAllKilledAndAllPortsChanged(t *testing.T) {
	overlap(t)
	c := startCluster(t, 3)
	c.Declare("kept")
	load := c.startLoad("", "kept", 2, 1000, 1)
	load.AwaitConfirms(2000, 10*time.Second)
	for _, n := range c.nodes {
		n.signal(syscall.SIGKILL)
	}
	for _, n := range c.nodes {
		n.Kill()
	}
	published := load.Abandon()
	c.Readdress()
	began := time.Now()
	c.Start(c.nodes[2], c.nodes[0], c.nodes[1])
	c.Leader()
	t.Logf("a leader was elected %v after the start", time.Since(began).Round(time.Millisecond))
	c.Ready()
	c.ExpectKept("kept", published)
	c.AwaitConverged()
}

// With only one of three nodes running, no publish is confirmed. Confirms resume when the other two
// return.
func TestMinorityConfirmsNothing(t *testing.T) {
	overlap(t)
	c := startCluster(t, 3)
	c.Declare("kept")
	load := c.startLoad("", "kept", 1, 500, 1)
	load.AwaitConfirms(200, 10*time.Second)
	followers := c.Followers()
	for _, n := range followers {
		n.Kill()
	}
	before := load.Published() // earlier publishes may be committed and still get a confirm
	sleep(t, 2*time.Second)
	if n := load.ConfirmedFrom(before); n > 0 {
		t.Fatalf("one node of three confirmed %d messages", n)
	}
	c.Start(followers...)
	load.AwaitConfirms(500, 20*time.Second)
	c.Ready()
	c.ExpectKept("kept", load.Stop())
	c.AwaitConverged()
}
