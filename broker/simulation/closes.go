package simulation

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/history/amqpcheck"
	"github.com/warrenmq/warren/protocol/amqp091"
)

const (
	// How long a new leader must wait for the sessions of its predecessor and of other nodes, and how
	// long a node must wait for a serving leader. All are slightly below the broker's timeouts.
	predecessorWait = 450 * time.Millisecond
	holderWait      = 1950 * time.Millisecond
	leaderWait      = 9500 * time.Millisecond

	// catchUpTime is how long a node may take to recover from a trouble that has ended.
	catchUpTime = time.Second
)

// The reasons that justify a close.
const (
	nodeDown        = "node down"
	notResumable    = "low feature level"
	nodeLate        = "node late"
	nodeBehind      = "node behind"
	stateReplaced   = "snapshot installed"
	leaderTooLong   = "no leader for 10 s"
	noJustification = ""
)

// justify returns why the broker was allowed to close a connection to a node. Only what happened
// since the connection was last served counts. The timeline must no longer change.
func (t *timeline) justify(c amqpcheck.Connection, node string, resumable bool) string {
	switch {
	case t.was(down, node, c.Opened, c.Ended):
		return nodeDown
	case !resumable && t.disturbed(c.Served, c.Ended):
		return notResumable
	case c.Code != amqp091.ConnectionForced:
		return noJustification
	case c.Consumes && t.wasLate(c, node):
		return nodeLate
	case c.ReadsLocally && t.was(behind, node, c.Opened, c.Ended):
		return nodeBehind
	case t.lostReceipts(c):
		return stateReplaced
	case t.unserved(node, c.Served, c.Ended) >= leaderWait:
		return leaderTooLong
	}
	return noJustification
}

// was reports whether a node had a kind of trouble at some time between start and end.
func (t *timeline) was(kind troubleKind, node string, start, end time.Time) bool {
	return slices.ContainsFunc(t.troubles, func(tr trouble) bool {
		return tr.kind == kind && tr.node == node && tr.overlaps(start, end)
	})
}

// lostReceipts reports whether a new leader had skipped log entries, by restoring a snapshot, that
// could hold unanswered operations of the connection.
func (t *timeline) lostReceipts(c amqpcheck.Connection) bool {
	return slices.ContainsFunc(t.leaderships, func(l *leadership) bool {
		return !l.start.After(c.Ended) && l.servedOrEnded(c.Ended).After(c.Served) &&
			t.was(restored, l.node, c.Served.Add(-catchUpTime), l.start)
	})
}

// disturbed reports whether any node was impaired, or no single leader served, from start to end.
func (t *timeline) disturbed(start, end time.Time) bool {
	return slices.ContainsFunc(t.troubles, func(tr trouble) bool {
		return tr.kind != wasReset && tr.overlaps(start.Add(-catchUpTime), end)
	}) ||
		!slices.ContainsFunc(t.leaderships, func(l *leadership) bool { return l.servedOrEnded(end).Before(start) && l.overlaps(end, end) })
}

// servedOrEnded returns when the leadership stopped waiting for other nodes, or else the limit.
func (l *leadership) servedOrEnded(limit time.Time) time.Time {
	for _, at := range []time.Time{l.serving, l.end} {
		if !at.IsZero() {
			return at
		}
	}
	return limit
}

// wasLate reports whether a new leader waited in vain for the connection's node, which was impaired.
func (t *timeline) wasLate(c amqpcheck.Connection, node string) bool {
	return slices.ContainsFunc(t.leaderships, func(l *leadership) bool {
		waited, wait := l.servedOrEnded(c.Ended), holderWait
		if t.preceded(node, l) {
			wait = predecessorWait
		}
		return l.node != node && waited.After(c.Served) && waited.Sub(l.start) >= wait &&
			!l.start.Add(wait).After(c.Ended) && t.impaired(node, l.node, l.start, waited)
	})
}

// preceded reports whether a node was the last to serve before a leadership, or led in between.
func (t *timeline) preceded(node string, next *leadership) bool {
	for _, l := range slices.Backward(t.leaderships[:slices.Index(t.leaderships, next)]) {
		if l.node == node || !l.serving.IsZero() {
			return l.node == node
		}
	}
	return false
}

// impaired reports whether the network was cut or slow between a node and a leader at some time
// between start and end.
func (t *timeline) impaired(node, leader string, start, end time.Time) bool {
	return slices.ContainsFunc(t.troubles, func(tr trouble) bool {
		between := tr.node == node && tr.peer == leader || tr.node == leader && tr.peer == node
		affects := between || tr.kind == slow && (tr.node == node || tr.node == leader)
		return affects && tr.overlaps(start.Add(-catchUpTime), end)
	})
}

// unserved returns for how long between start and end a node had no serving leader that it could
// reach.
func (t *timeline) unserved(node string, start, end time.Time) (total time.Duration) {
	const step = 10 * time.Millisecond
	for at := end; !at.Before(start); at = at.Add(-step) {
		var newest *leadership
		for _, l := range t.leaderships {
			if !l.start.After(at) {
				newest = l
			}
		}
		if newest == nil || newest.serving.IsZero() || !(span{newest.serving, newest.end}).overlaps(at, at) || t.impaired(node, newest.node, at, at) {
			total += step
		}
	}
	return total
}

// survived returns how many leader changes a connection outlived and was served after.
func (t *timeline) survived(c amqpcheck.Connection) (changes int) {
	for _, l := range t.leaderships {
		if !l.serving.IsZero() && c.Opened.Before(l.start) && c.Served.After(l.serving) {
			changes++
		}
	}
	return changes
}

// describe lists the leaderships and troubles between start and end, with times relative to origin.
func (t *timeline) describe(origin, start, end time.Time) string {
	at := func(when time.Time) string {
		if when.IsZero() {
			return "never"
		}
		return fmt.Sprintf("%.3fs", when.Sub(origin).Seconds())
	}
	var lines []string
	for _, l := range t.leaderships {
		if l.overlaps(start, end) {
			lines = append(lines, fmt.Sprintf("%s led term %d from %s to %s and served from %s", l.node, l.term, at(l.start), at(l.end), at(l.serving)))
		}
	}
	kinds := [...]string{down: "down", cut: "cut off from ", slow: "slow", stalled: "stalled", restored: "restored",
		behind: "behind", wasReset: "reset"}
	for _, tr := range t.troubles {
		if tr.overlaps(start, end) {
			lines = append(lines, fmt.Sprintf("%s was %s%s from %s to %s", tr.node, kinds[tr.kind], tr.peer, at(tr.start), at(tr.end)))
		}
	}
	return strings.Join(lines, "; ")
}
