package simulation

import (
	"context"
	"time"
)

func (n *Nemesis) cutBoth(a, b string) {
	n.cluster.Net.Cut(a, b)
	n.cluster.Net.Cut(b, a)
}

// cutOff cuts a node off from the other nodes, but not from clients.
func (n *Nemesis) cutOff(i int) {
	names := n.cluster.Names()
	for j, other := range names {
		if j != i {
			n.cutBoth(names[i], other)
		}
	}
}

// partition cuts a node off for a while.
func (n *Nemesis) partition(ctx context.Context, i int) {
	n.cutOff(i)
	n.hold(ctx, 2500*time.Millisecond)
	n.cluster.Net.Heal()
}

// isolate cuts a node off from the other nodes and from the clients in n.clients.
func (n *Nemesis) isolate(ctx context.Context, i int) {
	names := n.cluster.Names()
	for _, other := range append(names, n.clients...) {
		if other != names[i] {
			n.cutBoth(names[i], other)
		}
	}
	n.hold(ctx, 2500*time.Millisecond)
	n.cluster.Net.Heal()
}

// oneWay cuts one direction of the paths between a node and one or both of its peers.
func (n *Nemesis) oneWay(ctx context.Context, i int) {
	names := n.cluster.Names()
	inbound, one := n.rand.IntN(2) == 0, n.rand.IntN(2) == 0
	for _, j := range n.rand.Perm(Nodes) {
		if j == i {
			continue
		}
		if inbound {
			n.cluster.Net.Cut(names[j], names[i])
		} else {
			n.cluster.Net.Cut(names[i], names[j])
		}
		if one {
			break
		}
	}
	n.hold(ctx, 2500*time.Millisecond)
	n.cluster.Net.Heal()
}

// bridge cuts the path between the other two nodes, so that each can reach only node i.
func (n *Nemesis) bridge(ctx context.Context, i int) {
	names := n.cluster.Names()
	n.cutBoth(names[(i+1)%Nodes], names[(i+2)%Nodes])
	n.hold(ctx, 2500*time.Millisecond)
	n.cluster.Net.Heal()
}

// flapping repeatedly partitions a node and heals the network.
func (n *Nemesis) flapping(ctx context.Context, i int) {
	for range 2 + n.rand.IntN(9) {
		n.cutOff(i)
		pause(ctx, n.between(50*time.Millisecond, 800*time.Millisecond))
		n.cluster.Net.Heal()
		pause(ctx, n.between(10*time.Millisecond, 400*time.Millisecond))
	}
}

// addLatency delays everything that a node sends.
func (n *Nemesis) addLatency(ctx context.Context, i int) {
	n.cluster.Net.Late(n.cluster.Names()[i], n.between(5*time.Millisecond, 400*time.Millisecond))
	n.hold(ctx, 2500*time.Millisecond)
	n.cluster.Net.Heal()
}

// wakeTime is how long a process that wakes may take to read from a socket again.
const wakeTime = 300 * time.Millisecond

// freeze stops a node's disk and its traffic with the other nodes. It then reads their connections in a
// random order, like a process that wakes. Its timers keep running, because virtual time has one clock.
func (n *Nemesis) freeze(ctx context.Context, i int) {
	c, m, length := n.cluster, n.cluster.machines[i], n.between(time.Second, 4*time.Second)
	if c.failovers && n.rand.IntN(3) == 0 {
		length += 5 * time.Second
	}
	n.cutOff(i)
	c.timeline.lasts(stalled, m.name, length)
	m.process.gate.stallFor(length)
	pause(ctx, length)
	c.timeline.lasts(slow, m.name, wakeTime)
	c.Net.holdInput(m.name, c.Names(), wakeTime)
	c.Net.Heal()
	pause(ctx, wakeTime)
}
