package server

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/diagnosis"
	"github.com/warrenmq/warren/broker/httpapi"
	"github.com/warrenmq/warren/broker/internal/internode/nodeinfo"
	"github.com/warrenmq/warren/protocol/native"
)

// timelineInterval is how often a node asks the members for their status to find events.
const timelineInterval = 5 * time.Second

// dropsInterval is how often a node checks whether unroutable messages were dropped.
const dropsInterval = time.Second

// problems returns the function that diagnoses the cluster from this node's view.
func (s *Server) problems(figures func(context.Context) []httpapi.Diagnostics) func(context.Context) httpapi.Problems {
	return cacheDiagnostics(func(ctx context.Context) httpapi.Problems {
		var c diagnosis.Cluster
		var work sync.WaitGroup
		work.Go(func() { c.Diagnostics = figures(ctx) })
		asked := time.Now()
		c.Status, _ = s.broker.Status(ctx) // never fails: a silent member is reported as unreachable
		s.timeline.ObserveStatus(c.Status, asked)
		var notReady error
		if s.node.Removed() || isComplete(c.Status) { // otherwise the cause is known, and the check would wait
			notReady = s.ready(ctx)
		}
		work.Wait()
		if c.Status.Members == nil {
			c.Status.Members = []native.MemberStatus{}
		}
		s.observeDrops()
		return httpapi.Problems{Problems: append(c.Problems(time.Now(), notReady), s.drops.Problems()...),
			Cluster: c.Status}
	})
}

// localProblems returns what only this node can observe, the most important first. It runs for each
// report and each scrape of the metrics, so a source must be cheap and must not wait.
func (s *Server) localProblems() (list []nodeinfo.Problem) {
	list = append(list, s.majorityWait()...)
	list = append(list, s.minorityOfList()...)
	list = append(list, s.foreignNodes()...)
	list = append(list, s.shrunkenCluster()...)
	list = append(list, s.corruptionProblems()...)
	list = append(list, s.replicationProblems()...)
	list = append(list, s.shortages()...)
	list = append(list, s.fullVhosts()...)
	list = append(list, s.ignoredKeys.problems()...)
	list = append(list, s.clockProblems()...)
	list = append(list, s.tokenProblems()...)
	list = append(list, s.ldapProblems()...)
	list = append(list, s.httpAuthProblems()...)
	list = append(list, s.shovels.problems()...)
	list = append(list, s.catchUpSpace()...)
	list = append(list, s.spans.Problems()...)
	return list
}

// catchUpSpace warns if a snapshot like this node's own would not fit on its disk. That is what the
// node needs if all queued messages are replaced while it is away.
func (s *Server) catchUpSpace() []nodeinfo.Problem {
	const indexBytes = 55 // for each message; a snapshot's size does not include them
	if !s.running.Load() || s.disk.space == nil || len(s.node.Voters()) < 2 {
		return nil
	}
	need := uint64(s.node.SnapshotSize()) + indexBytes*s.machine.Totals().Messages
	free, err := s.disk.space.Free(s.disk.dir)
	if err != nil || free >= need || free < s.disk.minFree { // a full disk has its own problem
		return nil
	}
	return []nodeinfo.Problem{{Runbook: "a-node-might-not-catch-up",
		Summary: fmt.Sprintf("node %s might not catch up after a long outage: it can need %d MiB of free disk space, but has %d MiB",
			s.node.Self().NodeID, need>>20+1, free>>20),
		Advice: "enlarge the disk or consume messages; until then, keep restarts short"}}
}

// majorityWait describes the follower without which this leader cannot commit, if there is one.
func (s *Server) majorityWait() []nodeinfo.Problem {
	if !s.running.Load() { // another node has asked while this one is starting
		return nil
	}
	switch snapshot, disk := s.node.AwaitedFollowers(); {
	case snapshot != "":
		return []nodeinfo.Problem{{Critical: true, Runbook: "a-node-is-down",
			Summary: "publishers and consumers wait for node " + snapshot + " to install a snapshot",
			Advice:  "the majority needs that node; keep it and the leader running, and bring back the missing nodes"}}
	case disk != "":
		return []nodeinfo.Problem{{Critical: true, Runbook: "disk-alarm",
			Summary: "publishers and consumers wait for disk space on node " + disk,
			Advice:  "the majority needs that node; free some space there but keep its data, or bring back the missing nodes"}}
	}
	return nil
}

// observeDrops passes the totals of unroutable messages to s.drops.
func (s *Server) observeDrops() {
	current := s.machine.ClusterID() != "" && s.node.Replayed() && s.node.CaughtUp()
	t := s.machine.Totals()
	s.drops.Observe(time.Now(), t.DeadUnrouted, t.ReleasedUnrouted, current)
}

// watchDrops logs the loss of unroutable messages until ctx ends.
func (s *Server) watchDrops(ctx context.Context) {
	for ctx.Err() == nil {
		changed := s.broker.Changed() // take the first count before the first client is served
		s.observeDrops()
		s.drops.Log(time.Now(), s.log)
		select {
		case <-time.After(dropsInterval):
		case <-changed:
		case <-ctx.Done():
		}
	}
}

// isComplete reports whether there is a leader and all members answer.
func isComplete(s native.ClusterStatus) bool {
	return s.Leader != "" && !slices.ContainsFunc(s.Members, func(m native.MemberStatus) bool { return m.State == native.StateUnreachable })
}

// feedTimeline passes this node's observations to its timeline until ctx ends. The leader is watched
// separately, so that waiting for a silent member does not delay the event of an election.
func (s *Server) feedTimeline(ctx context.Context) {
	var work sync.WaitGroup
	defer work.Wait()
	work.Go(func() { s.observeMembers(ctx) })
	for ctx.Err() == nil {
		changed := s.node.LeadershipChanged()
		l, reason := s.node.LeadershipWithReason()
		s.timeline.ObserveLeader(l.Leader.NodeID, l.Term, reason)
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}

func (s *Server) observeMembers(ctx context.Context) {
	tick := time.NewTicker(timelineInterval)
	defer tick.Stop()
	for {
		select {
		case asked := <-tick.C:
			if status, err := s.broker.Status(ctx); err == nil && ctx.Err() == nil {
				s.timeline.ObserveStatus(status, asked)
			}
		case <-ctx.Done():
			return
		}
	}
}
