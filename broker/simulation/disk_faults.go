package simulation

import (
	"context"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/server"
	"github.com/warrenmq/warren/fsm/store"
)

// Within these a node whose disk fails must have ended, and one with an empty disk vote.
const (
	endsWithin  = 10 * time.Second
	votesWithin = 30 * time.Second
)

// disk fails a sync: the node must not go on. It comes back with what it has on disk.
func (n *Nemesis) disk(ctx context.Context, i int) {
	n.cluster.FailSync(i)
	var err error
	if !await(endsWithin, func() (ended bool) { err, ended = n.cluster.Ended(i); return ended }) {
		n.history.Violation("node %s went on for %v after a sync had failed", n.cluster.machines[i].name, endsWithin)
	} else if server.ExitCode(err) != server.ExitDisk {
		n.history.Violation("node %s, whose disk failed, ended with status %d: %v", n.cluster.machines[i].name, server.ExitCode(err), err)
	}
	n.cluster.Crash(i, 0)
	n.hold(ctx, time.Second)
	n.start(i)
}

// wipe takes a node's data: it must join as a new server and be a voter in the end, instead of the one it was.
func (n *Nemesis) wipe(ctx context.Context, _ int) {
	i := n.bad
	if n.cluster.machines[i].process == nil {
		return // it could not be started, which is a violation already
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
	if !await(votesWithin, func() bool {
		if leader := n.cluster.Leader(); leader >= 0 {
			voters = n.cluster.Server(leader).Node().Voters()
		}
		return slices.Contains(voters, after) && !slices.Contains(voters, before)
	}) {
		n.history.Violation("node %s came back with an empty disk as %s instead of %s, but %v later the voters are %v",
			n.cluster.machines[i].name, after, before, votesWithin, voters)
	}
}

// rot flips a bit of a message file or of a snapshot: the node must find that out when it needs it and mend it from
// the others.
func (n *Nemesis) rot(ctx context.Context, _ int) {
	i := n.bad
	n.cluster.Crash(i, 0)
	file, rotten := n.cluster.Rot(i, []string{"messages", "snapshots"}[n.rand.IntN(2)])
	n.start(i)
	if n.cluster.machines[i].process == nil || !rotten {
		return
	}
	n.cluster.Log.Info("NEMESIS", "rots", file)
	var files []store.Damage
	var missing bool
	if !await(votesWithin, func() bool {
		s := n.cluster.Server(i)
		files, missing = s.Machine().Damaged()
		return s.Node().CaughtUp() && !s.Node().Quarantined() && !missing && len(files) == 0
	}) {
		n.history.Violation("node %s did not mend %s within %v: damaged %v, missing %t, quarantined %t", n.cluster.machines[i].name, file,
			votesWithin, files, missing, n.cluster.Server(i).Node().Quarantined())
	}
}

// oldData brings a node back with the disk that it had some seconds before.
func (n *Nemesis) oldData(ctx context.Context, _ int) {
	i := n.bad
	m := n.cluster.machines[i]
	n.cluster.Crash(i, 0)
	disk, stable := m.disk.Clone(), m.stable.Clone()
	n.start(i)
	n.hold(ctx, 4*time.Second)
	if !n.whole("before") { // else others might lack what this one forgets
		return
	}
	n.cluster.Crash(i, 0)
	m.disk, m.stable = disk, stable
	n.start(i)
	n.whole("after")
}

// whole waits until every node has what the leader had.
func (n *Nemesis) whole(when string) bool {
	var applied uint64
	if !await(votesWithin, func() bool {
		leader := n.cluster.Leader()
		if leader < 0 {
			return false
		}
		applied, _ = n.cluster.Server(leader).Machine().Applied()
		return true
	}) || !await(votesWithin, func() bool {
		for _, i := range n.cluster.Up() {
			s := n.cluster.Server(i)
			if has, _ := s.Machine().Applied(); has < applied || !s.Node().CaughtUp() || s.Node().Quarantined() {
				return false
			}
		}
		return len(n.cluster.Up()) == Nodes
	}) {
		n.history.Violation("the cluster was not whole %v %s node %s came back with old data", votesWithin, when, n.cluster.machines[n.bad].name)
		return false
	}
	return true
}
