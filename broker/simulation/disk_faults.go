package simulation

import (
	"context"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/fsm/store"
)

// Deadlines for a node to exit after a disk failure, and to recover from a restart or data loss.
const (
	exitTimeout     = 10 * time.Second
	recoveryTimeout = 30 * time.Second
)

// failDisk fails an fsync and checks that the node exits. It then restarts the node on its disk.
func (n *Nemesis) failDisk(ctx context.Context, i int) {
	n.cluster.FailSync(i)
	var err error
	if !await(exitTimeout, func() (ended bool) { err, ended = n.cluster.Ended(i); return ended }) {
		n.history.Violation("node %s was still running %v after a failed fsync", n.cluster.machines[i].name, exitTimeout)
	} else if server.ExitCode(err) != server.ExitDisk {
		n.history.Violation("node %s exited with status %d after a disk failure: %v", n.cluster.machines[i].name, server.ExitCode(err), err)
	}
	n.cluster.Crash(i, 0)
	n.hold(ctx, time.Second)
	n.start(i)
}

// stallDisks blocks the fsyncs of a node, and sometimes of others too. No node may exit.
func (n *Nemesis) stallDisks(ctx context.Context, i int) {
	length, others := n.between(500*time.Millisecond, 5*time.Second), n.rand.IntN(3) == 0
	for _, j := range n.cluster.Up() {
		if j == i || others && n.rand.IntN(3) > 0 {
			n.cluster.timeline.lasts(stalled, n.cluster.machines[j].name, length)
			n.cluster.machines[j].process.gate.stallFor(length)
		}
	}
	pause(ctx, length)
}

// wipe erases a node's data, and checks that it rejoins as a new server that replaces its old
// identity among the voters.
func (n *Nemesis) wipe(ctx context.Context, _ int) {
	i := n.lossyNode
	if n.cluster.machines[i].process == nil {
		return // the node failed to start, which is already recorded as a violation
	}
	before := n.cluster.Server(i).Node().Self().Server
	n.cluster.Crash(i, 0)
	n.cluster.Wipe(i)
	pause(ctx, n.between(0, 2*time.Second))
	n.start(i)
	if n.cluster.machines[i].process == nil {
		return
	}
	after := n.cluster.Server(i).Node().Self().Server
	var voters []string
	if !await(recoveryTimeout, func() bool {
		if leader := n.cluster.Leader(); leader >= 0 {
			voters = n.cluster.Server(leader).Node().Voters()
		}
		return slices.Contains(voters, after) && !slices.Contains(voters, before)
	}) {
		n.history.Violation("node %s came back with an empty disk as %s instead of %s, but %v later the voters are %v",
			n.cluster.machines[i].name, after, before, recoveryTimeout, voters)
	}
}

// corrupt flips a bit in a message file or snapshot. If the node detects the corruption, it must
// repair it from its peers.
func (n *Nemesis) corrupt(ctx context.Context, _ int) {
	i := n.lossyNode
	n.cluster.Crash(i, 0)
	file, corrupted := n.cluster.Rot(i, []string{"messages", "snapshots"}[n.rand.IntN(2)])
	n.start(i)
	if n.cluster.machines[i].process == nil || !corrupted {
		return
	}
	n.cluster.Log.Info("nemesis corrupted a file", "file", file)
	var files []store.Damage
	var missing bool
	if !await(recoveryTimeout, func() bool {
		s := n.cluster.Server(i)
		files, missing = s.Machine().Damaged()
		return s.Node().CaughtUp() && !s.Node().Quarantined() && !missing && len(files) == 0
	}) {
		n.history.Violation("node %s did not repair %s within %v: corrupt files %v, missing messages %t, quarantined %t", n.cluster.machines[i].name, file,
			recoveryTimeout, files, missing, n.cluster.Server(i).Node().Quarantined())
	}
}

// restoreOldData restarts a node with a copy of its disk from a few seconds earlier.
func (n *Nemesis) restoreOldData(ctx context.Context, _ int) {
	i := n.lossyNode
	m := n.cluster.machines[i]
	n.cluster.Crash(i, 0)
	disk, stable := m.disk.Clone(), m.stable.Clone()
	n.start(i)
	n.hold(ctx, 4*time.Second)
	if !n.awaitCaughtUp("before") { // otherwise the other nodes might lack the data that this node loses
		return
	}
	n.cluster.Crash(i, 0)
	m.disk, m.stable = disk, stable
	n.start(i)
	n.awaitCaughtUp("after")
}

// awaitCaughtUp waits until all nodes are up, are not quarantined, and have applied everything that
// the leader had applied when the wait began.
func (n *Nemesis) awaitCaughtUp(when string) bool {
	var applied uint64
	if !await(recoveryTimeout, func() bool {
		leader := n.cluster.Leader()
		if leader < 0 {
			return false
		}
		applied, _ = n.cluster.Server(leader).Machine().Applied()
		return true
	}) || !await(recoveryTimeout, func() bool {
		for _, i := range n.cluster.Up() {
			s := n.cluster.Server(i)
			if has, _ := s.Machine().Applied(); has < applied || !s.Node().CaughtUp() || s.Node().Quarantined() {
				return false
			}
		}
		return len(n.cluster.Up()) == Nodes
	}) {
		n.history.Violation("the nodes did not catch up within %v %s node %s restarted with old data", recoveryTimeout, when, n.cluster.machines[n.lossyNode].name)
		return false
	}
	return true
}
