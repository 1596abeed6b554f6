package failover

import (
	"testing"
	"time"

	"github.com/warrenmq/warren/client"
)

// declareFanout declares the exchange "all" and binds two queues: "live" for a consumer, and
// "kept", which retains every message for the final check.
func (c *cluster) declareFanout() {
	c.t.Helper()
	c.Declare("live", "kept")
	ch := c.Channel()
	c.check(ch.DeclareExchange(c.t.Context(), client.Exchange{Name: "all", Kind: "fanout", Durable: true}))
	c.check(ch.Bind(c.t.Context(), "all", "live", "", nil))
	c.check(ch.Bind(c.t.Context(), "all", "kept", "", nil))
}

// startFanoutLoad starts publishers and a consumer on the queues of declareFanout. verify stops them,
// and checks that every confirmed message was delivered, and was enqueued exactly once on all nodes.
func (c *cluster) startFanoutLoad() (l *load, verify func()) {
	c.t.Helper()
	c.declareFanout()
	counter := c.startCounter("live")
	l = c.startLoad("all", "", 2, 1000, 2)
	l.AwaitConfirms(500, 10*time.Second)
	return l, func() {
		published := l.Stop()
		counter.Expect(published, 20*time.Second)
		counter.Stop()
		c.ExpectKept("kept", published)
		c.AwaitConverged()
	}
}

// After the leader is killed, every confirmed message is delivered and was enqueued exactly once.
func TestLeaderIsKilled(t *testing.T) {
	overlap(t)
	c := startCluster(t, 3)
	load, verify := c.startFanoutLoad()
	for range scaled(1, 5) {
		leader := c.Leader()
		killed := time.Now()
		leader.Kill()
		load.AwaitConfirms(1000, 20*time.Second)
		gap := load.Gap(killed)
		leader.Start()
		leader.Ready()
		t.Logf("killed leader %s at %s: no confirm for %v", leader.id, killed.Format("05.000"), gap.Round(time.Millisecond))
	}
	verify()
}
