package cluster

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

const (
	secondDial  = 5 * time.Millisecond   // between two dials that must both be refused
	standInLine = 150 * time.Millisecond // by which each further follower waits for those before it
	crashTries  = 50                     // for the others to see the same, about half a second: then heartbeats have shown it
	crashLimit  = 2 * time.Second        // for one examination
	crashEvery  = 30 * time.Second       // so at most twice a minute
)

// connectionEnded is called when the last incoming connection of a server has ended. If that was the leader's, its
// process may be gone.
func (n *Node) connectionEnded(server string) {
	l := n.Leadership()
	if l.Server != server || l.Local {
		return
	}
	n.spawn(func() { n.examineLeader(l) })
}

// examineLeader stands for election at once if the leader's process is certainly gone (rule 21): heartbeats would
// take a second to show it.
func (n *Node) examineLeader(l Leadership) {
	ctx, cancel := context.WithTimeout(n.ctx, crashLimit)
	defer cancel()
	others := slices.DeleteFunc(n.Voters(), func(s string) bool { return s == l.Server })
	slices.SortFunc(others, func(a, b string) int { return cmp.Compare(a, b) })
	place := slices.Index(others, n.server)
	if place < 0 || n.crashLimited(l.Term) {
		return // leave it to the heartbeats
	}
	for began := time.Now(); time.Since(began) < time.Duration(n.inLine(others[:place], l.Term))*standInLine; {
		select {
		case <-time.After(2 * secondDial):
		case <-ctx.Done():
			return
		}
	}
	for try := 0; ; try++ { // the others' connections, and the listener of the process, end a moment sooner or later than this connection
		if now := n.lookAtRaft(); try == crashTries || now.Term != l.Term || n.streams.connected(l.Server) {
			return
		}
		pause, grants := 2*secondDial, n.candidaciesGranted()
		if n.transport.mayLead() == nil && n.dialRefused(ctx, l.Server) && n.confirmed(ctx, l, others) && n.mayReplace(l) { // who is asked lets this one go first
			wait := n.crashTurn()
			if wait <= 0 && n.claimCandidacy(l, grants) {
				break
			}
			pause = max(pause, wait)
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return
		}
	}
	n.log.Warn("the leader's process is gone, standing for election", "leader", nodeIDOf(l.Server), "term", l.Term)
	n.transport.standForElection(n.ctx.Done())
}

// fallsBehind notes that a server which would replace the leader of a term has less of the log than this one.
func (n *Node) fallsBehind(server string, term uint64) {
	n.crashMu.Lock()
	defer n.crashMu.Unlock()
	maps.DeleteFunc(n.crashBehind, func(_ string, other uint64) bool { return other != term })
	n.crashBehind[server] = term
}

// inLine is how many of the servers before this one may still replace the leader of a term: who has less of the log does not get this node's vote.
func (n *Node) inLine(before []string, term uint64) (count int) {
	n.crashMu.Lock()
	defer n.crashMu.Unlock()
	for _, s := range before {
		if n.crashBehind[s] != term {
			count++
		}
	}
	return count
}

// crashLimited reports whether this node has stood for election in this term already, or too often.
func (n *Node) crashLimited(term uint64) bool {
	n.crashMu.Lock()
	defer n.crashMu.Unlock()
	return term <= n.crashTerm || len(n.crashTimes) == 2 && time.Since(n.crashTimes[0]) < 2*crashEvery
}

// grantCandidacy reports whether server may stand in place of a crashed leader. It may not if this node
// stands itself, however long the fsync of the new term takes: two candidates would split the vote.
// A server earlier in line also gets time to go first.
func (n *Node) grantCandidacy(server, leader string) bool {
	n.crashMu.Lock()
	defer n.crashMu.Unlock()
	if leader == n.crashLeader && n.raft.CurrentTerm() <= n.crashTerm+1 {
		return false
	}
	n.crashGrants++
	if server < n.server {
		n.crashOther = time.Now()
	}
	return true
}

func (n *Node) candidaciesGranted() uint64 {
	n.crashMu.Lock()
	defer n.crashMu.Unlock()
	return n.crashGrants
}

// claimCandidacy records that this node stands in place of l. grants is candidaciesGranted from before
// it asked the other voters. The claim fails after a later grant, so of two nodes that ask each other at
// most one stands.
func (n *Node) claimCandidacy(l Leadership, grants uint64) bool {
	n.crashMu.Lock()
	defer n.crashMu.Unlock()
	if grants != n.crashGrants || l.Term <= n.crashTerm {
		return false
	}
	n.crashTerm, n.crashLeader = l.Term, l.Server
	n.crashTimes = append(n.crashTimes, time.Now())
	n.crashTimes = n.crashTimes[max(0, len(n.crashTimes)-2):]
	return true
}

// crashTurn is how long this node still leaves the election to one earlier in line, whose votes may be slow to come.
func (n *Node) crashTurn() time.Duration {
	n.crashMu.Lock()
	defer n.crashMu.Unlock()
	return time.Until(n.crashOther.Add(2 * standInLine))
}

// mayReplace reads state and term anew. A leader would abdicate and a non-voter would only raise everybody's term.
func (n *Node) mayReplace(l Leadership) bool {
	now := n.lookAtRaft()
	return now.Term == l.Term && now.Server == l.Server && !now.Local && n.raft.State() == raft.Follower &&
		n.isVoter(n.server) && n.transport.mayLead() == nil && now.Server != "" && n.hasApplied(n.transport.heard.Load()) && !n.streams.connected(l.Server)
}

// confirmed asks the other voters whether they see the same, and have no more of the log; one must.
func (n *Node) confirmed(ctx context.Context, l Leadership, others []string) bool {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	answers := make(chan bool, len(others))
	asked := 0
	term, index := n.lastLog()
	for _, s := range others {
		if s == n.server {
			continue
		}
		if n.spawn(func() {
			r, err := n.ask(ctx, s, request{Op: opLeaderGone, Server: l.Server, LastTerm: term, LastIndex: index})
			answers <- err == nil && r.Gone
		}) {
			asked++
		}
	}
	for range asked {
		if <-answers {
			return true
		}
	}
	return false
}

// dialRefused reports whether two dials of a server's current address are both refused. A time-out says nothing.
func (n *Node) dialRefused(ctx context.Context, server string) bool {
	m, ok := n.book.find(server)
	if !ok || m.Raft == "" {
		return false
	}
	for i := range 2 {
		if i > 0 {
			select {
			case <-time.After(secondDial):
			case <-ctx.Done():
				return false
			}
		}
		c, err := n.config.Network.Dial(ctx, m.Raft)
		if err == nil {
			_ = c.Close()
			return false
		}
		if !isRefused(err) {
			return false
		}
	}
	return true
}
