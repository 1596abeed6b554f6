package closes

import (
	"slices"
	"time"
)

// State is a condition of one node. A node can be in several at once.
type State int

// The states that faults cause.
const (
	Down    State = iota // the process is stopping or has exited
	Network              // its traffic is cut, slowed or dropped
	Frozen               // the process does not run
	Stalled              // its disk blocks, which justifies no close
)

// The states that only a node's log shows.
const (
	replaced = iota + Stalled + 1 // it installs a snapshot or a repair
	elected                       // it leads, and does not serve clients yet
	serving
	behind // it refuses stream consumers, because its replica lags
)

// forever is the end of a span that has not ended.
var forever = time.Date(9999, 1, 1, 0, 0, 0, 0, time.UTC)

// span is a time in which a node was in a state.
type span struct {
	node     int
	state    State
	cause    string
	from, to time.Time
}

func (s span) overlaps(from, to time.Time) bool { return !s.from.After(to) && !s.to.Before(from) }

// Timeline records the states of a cluster's nodes. The zero value is empty. It is not safe for
// concurrent use.
type Timeline struct {
	spans []span
}

// Begin records that a node enters a state, unless it is in that state already.
func (t *Timeline) Begin(node int, s State, cause string, at time.Time) {
	if t.open(node, s) == nil {
		t.spans = append(t.spans, span{node, s, cause, at, forever})
	}
}

// End records that a node leaves a state, if it is in that state.
func (t *Timeline) End(node int, s State, at time.Time) {
	if open := t.open(node, s); open != nil {
		open.to = at
	}
}

func (t *Timeline) open(node int, s State) *span {
	for i, p := range slices.Backward(t.spans) {
		if p.node == node && p.state == s && p.to == forever {
			return &t.spans[i]
		}
	}
	return nil
}

// find returns the spans of a state that overlap the time from from to to.
func (t *Timeline) find(s State, from, to time.Time) (found []span) {
	for _, p := range t.spans {
		if p.state == s && p.overlaps(from, to) {
			found = append(found, p)
		}
	}
	return found
}

// LeaderChanges returns how often a leader began to serve between from and to.
func (t *Timeline) LeaderChanges(from, to time.Time) (n int) {
	for _, p := range t.find(serving, from, to) {
		if p.from.After(from) {
			n++
		}
	}
	return n
}
