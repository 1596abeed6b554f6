package closes

import (
	"slices"
	"time"
)

const (
	// A new leader waits between 500 ms and maxWait for a node that holds connections. minWait is
	// lower, because a busy node logs its election late.
	minWait, maxWait = 300 * time.Millisecond, 2 * time.Second
	// minOutage is how long a node must have had no serving leader before it may close connections.
	// It is below the node's limit of 10 s, because logs show a lost majority with a delay.
	minOutage = 8 * time.Second
	// recovery is how long a node may stay unreachable after a fault, because TCP and dials back off.
	recovery = 2 * time.Second
	// outageStep is the resolution with which an outage is measured.
	outageStep = 50 * time.Millisecond
)

// Close describes a connection that its client did not close.
type Close struct {
	Node int
	// Served is when the client sent the last request that the leader answered, and Ended when it
	// noticed the close.
	Served, Ended time.Time
	Lost          bool // the socket closed without connection.close
	Consumes      bool // the connection may have held deliveries
	ReadsLocally  bool // it may have read a stream from its node's replica
}

// Reason is a kind of justified close.
type Reason string

// The reasons for which a connection may close.
const (
	NodeStopped   Reason = "its node stopped"
	StateReplaced Reason = "the new leader had replaced its state"
	NodeLate      Reason = "its node was late for a new leader"
	NodeBehind    Reason = "its node was 10 s behind the leader"
	NoLeader      Reason = "its node had no leader for 10 s"
)

// Judge returns the reason for a close and the fault behind it. The reason is "" if nothing
// justifies the close.
func (t *Timeline) Judge(c Close) (reason Reason, fault string) {
	if fault, ok := t.in(c.Node, c.Served, c.Ended, Down); ok {
		return NodeStopped, fault
	}
	// A running node sends connection.close, which only the network can lose.
	if _, ok := t.in(c.Node, c.Served, c.Ended, Network); c.Lost && !ok {
		return "", ""
	}
	if fault, ok := t.in(c.Node, c.Served, c.Ended, behind); ok && c.ReadsLocally {
		return NodeBehind, fault
	}
	for _, change := range t.find(elected, c.Served, c.Ended) {
		if fault, ok := t.in(change.node, c.Served, change.to, replaced); ok {
			return StateReplaced, fault
		}
		fault, ok := t.separated(c.Node, change.node, change.from, change.to)
		if ok && c.Consumes && change.node != c.Node && change.to.Sub(change.from) >= minWait {
			return NodeLate, fault
		}
	}
	if length, fault := t.outage(c); length >= minOutage {
		return NoLeader, fault
	}
	return "", ""
}

// in reports whether a node was in one of the states at some time between from and to.
func (t *Timeline) in(node int, from, to time.Time, states ...State) (cause string, ok bool) {
	for _, p := range slices.Backward(t.spans) {
		if p.node == node && slices.Contains(states, p.state) && p.overlaps(from, to) {
			return p.cause, true
		}
	}
	return "", false
}

// separated reports whether a node may have been unable to reach a leader at some time between from
// and to. A node needs neither its disk nor its replica for that.
func (t *Timeline) separated(node, leader int, from, to time.Time) (cause string, ok bool) {
	from = from.Add(-recovery)
	if cause, ok = t.in(node, from, to, Network, Frozen); ok {
		return cause, true
	}
	if cause, ok = t.in(leader, from, to, Network, Frozen); ok {
		return cause + " of the leader", true
	}
	return "", false
}

// outage returns for how long the node of a connection had no serving leader before the close, and
// the first fault that it knows for that time.
func (t *Timeline) outage(c Close) (length time.Duration, cause string) {
	for at := c.Served; at.Before(c.Ended); at = at.Add(outageStep) {
		why, out := "no leader", true
		for _, leader := range t.find(serving, at, at) {
			if why, out = t.separated(c.Node, leader.node, at, at); !out {
				break
			}
		}
		if !out {
			continue
		}
		length += outageStep
		if cause == "" || cause == "no leader" {
			cause = why
		}
	}
	return length, cause
}
