// Package nodetest runs whole nodes inside a test's process.
//
// A [Cluster] has an in-memory network and in-memory disks. Use it in a testing/synctest bubble,
// where CPU load causes no missed heartbeat, so the leader changes only when the test causes it:
//
//	synctest.Test(t, func(t *testing.T) {
//		c := nodetest.Start(t, 3)
//		leader, followers := c.Roles()
//		conn := c.Dial(followers[0].AMQPAddr())
//		leader.Kill()
//		...
//	})
//
// Tests that need real sockets use [Serve] with [Loopback]. Tests that need seeded timing, one-way
// partitions or power failures use broker/simulation.
package nodetest
