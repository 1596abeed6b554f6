package simulation

import (
	"context"
	"time"
)

// failoverFaults replace the usual faults if Cluster.failovers is set. Most of them change the
// leader.
var failoverFaults = []fault{
	{"crash", 12, (*Nemesis).crash},
	{"transfer", 12, (*Nemesis).transfer},
	{"repeated failover", 10, (*Nemesis).repeatFailover},
	{"repeated transfer", 5, (*Nemesis).repeatTransfer},
	{"client freeze", 4, (*Nemesis).freezeClients},
	{"failover with an impaired follower", 8, (*Nemesis).impairFollower},
	{"restart", 4, (*Nemesis).restart},
	{"partition", 6, (*Nemesis).partition},
	{"freeze", 6, (*Nemesis).freeze},
	{"one-way", 4, (*Nemesis).oneWay},
	{"vanish", 2, (*Nemesis).vanish},
	{"bridge", 2, (*Nemesis).bridge},
	{"flapping", 2, (*Nemesis).flapping},
	{"late", 2, (*Nemesis).addLatency},
	{"stall", 2, (*Nemesis).stallDisks},
	{"disk", 1, (*Nemesis).failDisk},
	{"node reset", 4, (*Nemesis).resetNodes},
	{"long partition", 1, (*Nemesis).partitionLong},
	{"power", 1, (*Nemesis).power},
}

// changeLeader crashes and restarts the leader, or transfers its leadership.
func (n *Nemesis) changeLeader(ctx context.Context) {
	if leader := n.cluster.Leader(); leader >= 0 && n.rand.IntN(2) == 0 {
		n.cluster.Crash(leader, 0)
		pause(ctx, n.between(0, 100*time.Millisecond))
		n.start(leader)
	} else {
		n.transfer(ctx, 0)
	}
}

// repeatFailover changes the leader again while the new one resumes sessions, or just afterwards.
func (n *Nemesis) repeatFailover(ctx context.Context, _ int) {
	for range 2 + n.rand.IntN(2) {
		n.changeLeader(ctx)
		for deadline := time.Now().Add(time.Second); n.cluster.Leader() < 0 && time.Now().Before(deadline); {
			time.Sleep(time.Millisecond)
		}
		pause(ctx, n.between(0, 40*time.Millisecond))
	}
}

// repeatTransfer transfers the leadership several times. Half of the pauses are so short that the new
// leader is still resuming sessions.
func (n *Nemesis) repeatTransfer(ctx context.Context, _ int) {
	for range 3 + n.rand.IntN(4) {
		await(time.Second, func() bool { return n.cluster.Leader() >= 0 })
		n.transfer(ctx, 0)
		pause(ctx, n.between(0, [...]time.Duration{30 * time.Millisecond, 350 * time.Millisecond}[n.rand.IntN(2)]))
	}
}

// impairFollower transfers the leadership while a follower is cut off or slow, so that it learns
// the outcomes of its operations late.
func (n *Nemesis) impairFollower(ctx context.Context, i int) {
	if i == n.cluster.Leader() {
		i = (i + 1) % Nodes
	}
	names := n.cluster.Names()
	switch n.rand.IntN(3) {
	case 0:
		n.cluster.Net.Late(names[i], n.between(5*time.Millisecond, 400*time.Millisecond))
	case 1: // its operations still reach the leader
		n.cluster.Net.Cut(names[(i+1)%Nodes], names[i])
		n.cluster.Net.Cut(names[(i+2)%Nodes], names[i])
	default:
		n.cutOff(i)
	}
	pause(ctx, n.between(0, 200*time.Millisecond))
	n.transfer(ctx, 0)
	pause(ctx, n.between(0, 2800*time.Millisecond))
	n.cluster.Net.Heal()
}

// resetNodes breaks the connections between two nodes, sometimes during a leader change.
func (n *Nemesis) resetNodes(ctx context.Context, i int) {
	names := n.cluster.Names()
	if n.rand.IntN(3) == 0 {
		n.transfer(ctx, 0)
		pause(ctx, n.between(0, 20*time.Millisecond))
	}
	peer := names[(i+1+n.rand.IntN(Nodes-1))%Nodes]
	n.cluster.Net.reset(func(c *conn) bool { return c.from == names[i] && c.to == peer })
}

// partitionLong cuts a node off for about as long as the timeouts of resumable sessions.
func (n *Nemesis) partitionLong(ctx context.Context, i int) {
	n.cutOff(i)
	pause(ctx, n.between(7*time.Second, 18*time.Second))
	n.cluster.Net.Heal()
}
