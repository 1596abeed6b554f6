package resume

import "testing"

// The other tests rely on the roles, so this test checks that each failover elects newLeader.
func TestFailoverElectsTheChosenNode(t *testing.T) {
	onEachFailover(t, func(t *testing.T, c *testCluster) {
		for range 3 {
			ch := c.connect()
			ch.Fill(ch.Queue("q"), "m")
			c.failOver()
			if got, want := c.Leader(), c.nodes[newLeader]; got != want {
				t.Fatalf("node %d leads, want node %d", got, want)
			}
			c.awaitHealthy()
		}
		c.connect().ExpectDepth("q", 3)
	})
}
