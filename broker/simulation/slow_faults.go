package simulation

import (
	"context"
	"time"
)

// slowness describes a node that works, but slowly.
type slowness struct {
	fsync time.Duration // added to each fsync
	delay time.Duration // added in each direction between it and the other nodes
	loss  int           // percentage of the packets that are lost there
}

// slowDown slows a node's disk or links, or those of all nodes, for long enough that a leader can react.
func (n *Nemesis) slowDown(ctx context.Context, i int) {
	s := [...]slowness{
		{fsync: n.between(20*time.Millisecond, 300*time.Millisecond)},
		{delay: n.between(20*time.Millisecond, 300*time.Millisecond)},
		{loss: 1 + n.rand.IntN(15)},
	}[n.rand.IntN(3)]
	nodes := []int{i}
	if n.rand.IntN(3) == 0 {
		nodes = n.cluster.Up()
	}
	defer n.cluster.slow(s, nodes...)()
	pause(ctx, n.between(10*time.Second, 20*time.Second))
}

// slow applies s to running nodes until heal is called, which also heals the rest of the network.
func (c *Cluster) slow(s slowness, nodes ...int) (heal func()) {
	for _, i := range nodes {
		m := c.machines[i]
		c.timeline.begin(slow, m.name, "")
		m.process.gate.latency.Store(int64(s.fsync))
		for _, other := range c.Names() {
			c.Net.impair(m.name, other, s)
			c.Net.impair(other, m.name, s)
		}
	}
	return func() {
		c.Net.Heal()
		for _, i := range c.Up() {
			c.machines[i].process.gate.latency.Store(0)
		}
	}
}
