package nativecheck

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

const (
	// How long a new leader must wait for a client's deliveries and for its exclusive queues, and a
	// settlement for a leader. All are slightly below the product's timeouts.
	deliveryWait = 1800 * time.Millisecond
	queueWait    = 14900 * time.Millisecond
	settleWait   = 9900 * time.Millisecond

	// minSilentOutage is the shortest outage in which a leader can have heard nothing for 15 s. The
	// client notices the silence up to heartbeatTimeout later.
	minSilentOutage = 15*time.Second - heartbeatTimeout

	// minLeaderless is the part of settleWait in which the timeline must show no reachable leader.
	minLeaderless = 8 * time.Second

	// timelineStep is the resolution with which a period is searched.
	timelineStep = 10 * time.Millisecond
)

// Timeline is what happened to a cluster. Nodes are numbered as in Config.Servers.
type Timeline struct {
	Origin   time.Time // violations give times relative to it
	Nodes    int
	Terms    []Term // in any order
	Troubles []Trouble
}

// Period is the time from Start to End. A zero End means that it has not ended.
type Period struct{ Start, End time.Time }

func (p Period) overlaps(start, end time.Time) bool {
	return !p.Start.After(end) && (p.End.IsZero() || !p.End.Before(start))
}

// Term is a period in which a node served clients as the leader.
type Term struct {
	Period
	Node int
}

// TroubleKind is the effect of a fault.
type TroubleKind string

// The kinds of Trouble.
const (
	Down      TroubleKind = "down"                 // Node is stopping or has exited
	Impaired  TroubleKind = "impaired"             // the network, disk or process of Node is slow or stuck
	PeerCut   TroubleKind = "cut off from a node"  // traffic between Node and Peer is lost
	ClientCut TroubleKind = "cut off from clients" // traffic between Node and the client on Host is lost
	Reset     TroubleKind = "reset by its client"  // the sockets of the client on Host were closed

	frozen TroubleKind = "frozen" // the client on Host is silent; Node is -1
)

// Trouble is a fault's effect on a node. Its period includes the time that recovery may take.
type Trouble struct {
	Period
	Kind TroubleKind
	Node int
	Peer int    // only for PeerCut
	Host string // only for ClientCut, Reset and frozen
}

// Cause is a reason for which a session may fail to resume.
type Cause string

// The causes. NoLeader justifies only a settlement's timeout.
const (
	SameLeader     Cause = "its socket closed, or was silent for 15 s, while the leader stayed"
	Late           Cause = "it was late for a new leader"
	ClusterRestart Cause = "all nodes restarted"
	NoLeader       Cause = "it had no leader for 10 s"
	noCause        Cause = ""
)

// outage is a period in which a client was not ready for requests.
type outage struct {
	Period
	host    string
	since   time.Time // when the connection last became ready before it
	breaks  []linkBreak
	closing bool // it is the duration of Connection.Close
}

// linkBreak is the end of one network connection.
type linkBreak struct {
	at    time.Time
	node  int
	error string
}

// cause returns why an outage may have lost what a new leader keeps for the given time.
func (t *Timeline) cause(o *outage, wait time.Duration) Cause {
	if t.restarted(o) {
		return ClusterRestart
	}
	ended := o.End.Sub(o.Start) >= minSilentOutage || slices.ContainsFunc(t.Troubles, func(tr Trouble) bool {
		return tr.Kind == Reset && tr.Host == o.host && tr.overlaps(o.Start, o.End)
	})
	for _, b := range o.breaks {
		if leader, ok := t.leader(b.at); ok && ended && leader == b.node && t.troubled(b.node, o.host, b.at) {
			return SameLeader
		}
	}
	for _, term := range t.Terms {
		deadline := term.Start.Add(wait)
		if term.Start.After(o.since) && term.overlaps(deadline, deadline) && !o.End.Before(deadline) &&
			sometime(term.Start, deadline, func(at time.Time) bool {
				return t.isFrozen(o.host, at) || t.troubled(term.Node, o.host, at) ||
					slices.ContainsFunc(o.breaks, func(b linkBreak) bool { return t.troubled(b.node, o.host, at) })
			}) {
			return Late
		}
	}
	return noCause
}

// mayUseAttempts reports whether an outage may look like a worker's crash to a leader that stays.
// That includes a worker that closes its connection while a fault keeps it from saying why.
func (t *Timeline) mayUseAttempts(o *outage) bool {
	return t.cause(o, deliveryWait) == SameLeader ||
		o.closing && sometime(o.Start, o.End, func(at time.Time) bool { return t.isUnheard(o.host, at) })
}

// noticed returns when the leader learns of an outage's end. Until it learns of a close, it delivers
// to that session.
func (t *Timeline) noticed(o *outage) time.Time {
	at := o.End
	for o.closing && at.Sub(o.End) < queueWait && t.isUnheard(o.host, at) {
		at = at.Add(timelineStep)
	}
	return at
}

// isUnheard reports whether a fault may keep what a client sends from the leader.
func (t *Timeline) isUnheard(host string, at time.Time) bool {
	leader, ok := t.leader(at)
	return t.isFrozen(host, at) || ok && t.troubled(leader, host, at)
}

func (t *Timeline) isFrozen(host string, at time.Time) bool {
	return t.has(at, func(tr Trouble) bool { return tr.Kind == frozen && tr.Host == host })
}

// leaderless reports whether an outage may have made a settlement time out.
func (t *Timeline) leaderless(o *outage) bool {
	var total time.Duration
	return o.End.Sub(o.Start) >= settleWait && sometime(o.Start, o.End, func(at time.Time) bool {
		if leader, ok := t.leader(at); !ok || t.troubled(leader, o.host, at) || t.isFrozen(o.host, at) {
			total += timelineStep
		}
		return total >= minLeaderless
	})
}

func sometime(start, end time.Time, condition func(time.Time) bool) bool {
	for at := start; at.Before(end); at = at.Add(timelineStep) {
		if condition(at) {
			return true
		}
	}
	return condition(end)
}

// newest returns the last term that had begun at a time, or the zero value.
func (t *Timeline) newest(at time.Time) (newest Term) {
	for _, term := range t.Terms {
		if !term.Start.After(at) && term.Start.After(newest.Start) {
			newest = term
		}
	}
	return newest
}

// leader returns the node of the newest term, unless that has ended.
func (t *Timeline) leader(at time.Time) (node int, ok bool) {
	newest := t.newest(at)
	return newest.Node, !newest.Start.IsZero() && newest.overlaps(at, at)
}

// leaderChanged reports whether a term began in a period.
func (t *Timeline) leaderChanged(start, end time.Time) bool {
	return slices.ContainsFunc(t.Terms, func(term Term) bool {
		return term.Start.After(start) && !term.Start.After(end)
	})
}

func (t *Timeline) has(at time.Time, match func(Trouble) bool) bool {
	return slices.ContainsFunc(t.Troubles, func(tr Trouble) bool { return match(tr) && tr.overlaps(at, at) })
}

// restarted reports whether every node was down in a period without a leader that an outage overlaps.
// The nodes need not have been down at once, because only a leader can record that one has restarted.
func (t *Timeline) restarted(o *outage) bool {
	return slices.ContainsFunc(t.Terms, func(next Term) bool {
		gap := Period{t.newest(next.Start.Add(-time.Nanosecond)).End, next.Start}
		if gap.Start.IsZero() || !gap.overlaps(o.Start, o.End) {
			return false
		}
		down := map[int]bool{}
		for _, tr := range t.Troubles {
			if tr.Kind == Down && tr.overlaps(gap.Start, gap.End) {
				down[tr.Node] = true
			}
		}
		return len(down) == t.Nodes
	})
}

// troubled reports whether a node was impaired, or cut off from a client's host or from a majority.
// That the node itself was down does not count, because its clients notice that at once.
func (t *Timeline) troubled(node int, host string, at time.Time) bool {
	if t.has(at, func(tr Trouble) bool {
		return tr.Node == node && (tr.Kind == Impaired || tr.Host == host)
	}) {
		return true
	}
	reachable := 1
	for peer := range t.Nodes {
		if peer != node && !t.has(at, func(tr Trouble) bool {
			if tr.Kind == PeerCut {
				return tr.Node == node && tr.Peer == peer || tr.Node == peer && tr.Peer == node
			}
			return tr.Node == peer && tr.Host == ""
		}) {
			reachable++
		}
	}
	return reachable <= t.Nodes/2
}

func (t *Timeline) format(at time.Time) string {
	if at.IsZero() {
		return "the end"
	}
	return fmt.Sprintf("%.3fs", at.Sub(t.Origin).Seconds())
}

// describe lists outages, with the terms and troubles during each. It numbers the nodes from 1.
func (t *Timeline) describe(outages []*outage) string {
	if len(outages) == 0 {
		return "its connection did not break"
	}
	var parts []string
	add := func(p Period, format string, args ...any) {
		parts = append(parts, fmt.Sprintf(format, args...)+" from "+t.format(p.Start)+" to "+t.format(p.End))
	}
	for _, o := range outages {
		add(o.Period, "%s was disconnected or closing", o.host)
		for _, b := range o.breaks {
			parts = append(parts, fmt.Sprintf("it left n%d at %s (%s)", b.node+1, t.format(b.at), b.error))
		}
		for _, term := range t.Terms {
			if term.overlaps(o.Start.Add(-time.Second), o.End) {
				add(term.Period, "n%d served", term.Node+1)
			}
		}
		for _, tr := range t.Troubles {
			switch {
			case !tr.overlaps(o.Start, o.End) || tr.Host != "" && tr.Host != o.host:
			case tr.Kind == frozen:
				add(tr.Period, "it was frozen")
			case tr.Kind == PeerCut:
				add(tr.Period, "n%d was cut off from n%d", tr.Node+1, tr.Peer+1)
			default:
				add(tr.Period, "n%d was %s", tr.Node+1, tr.Kind)
			}
		}
	}
	return strings.Join(parts, "; ")
}
