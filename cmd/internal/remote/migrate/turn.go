package migrate

import (
	"cmp"
	"fmt"
	"time"
)

const (
	// quietTime is how long a shovel must be idle before its queue counts as empty, if it has moved
	// fewer messages than were counted. A delivery on the wire is visible on neither side.
	quietTime = time.Second
	// overtime is how long a shovel that has moved its quota may go on while messages keep arriving.
	overtime = 2 * time.Second
	// fullTime is how long a shovel waits for a full queue that has no consumers.
	fullTime = 2 * time.Second
)

// turn follows one shovel from its start to its removal, and decides when it has finished.
type turn struct {
	quota  int64         // messages at the source when the turn began
	polls  bool          // the shovel is not a consumer
	copies bool          // the queue is a stream, whose depth is exact and whose consumers are not counted
	quiet  time.Duration // see quietTime

	created      bool         // Warren has accepted the shovel
	status       shovelStatus // as last seen
	depth        depth        // as last seen
	moved        int64
	undercounted bool      // moved may be too low, because a count or an acknowledgement was lost
	attached     bool      // the shovel has been seen running, and consuming from the source
	progressed   time.Time // when the turn began, was last idle, or last moved a message
	idleSince    time.Time // zero unless both the source queue and the shovel are empty
	quotaMet     time.Time
}

// observe records the state of the shovel and of its source queue, and returns the number of
// messages moved since the last call.
func (t *turn) observe(now time.Time, status shovelStatus, d depth) (moved int64) {
	moved = t.count(status)
	t.attached = t.attached || status.tooLarge() || status.running() && (t.polls || t.copies || d.consumers > 0)
	t.depth = d
	idle := d.missing || status.running() && d.refusal == "" && d.ready == 0 && status.Pending == 0
	if !idle || moved > 0 {
		t.idleSince = time.Time{}
	}
	if idle && t.idleSince.IsZero() {
		t.idleSince = now
	}
	if idle || moved > 0 && t.attached {
		t.progressed = now
	}
	if t.attached && t.moved >= t.quota && t.quotaMet.IsZero() {
		t.quotaMet = now
	}
	return moved
}

// count records the shovel's status, and returns the messages moved since the last one.
func (t *turn) count(status shovelStatus) (moved int64) {
	if status.Name == "" { // the leader does not list the shovel
		t.undercounted = t.undercounted || t.created
		status.Forwarded, status.Node = t.status.Forwarded, t.status.Node
	}
	if moved = status.Forwarded - t.status.Forwarded; moved < 0 || t.status.Node != "" && status.Node != t.status.Node {
		moved, t.undercounted = status.Forwarded, true // a new leader counts from 0
	}
	t.undercounted = t.undercounted || status.State == "terminated"
	t.status, t.moved = status, t.moved+moved
	return moved
}

// finished reports whether the shovel has moved what there was to move.
func (t *turn) finished(now time.Time) bool {
	if t.copies { // later messages are left to the next scan
		return t.depth.ready == 0
	}
	if !t.idleSince.IsZero() {
		return !t.quotaMet.IsZero() || now.Sub(t.idleSince) >= t.quiet
	}
	return !t.quotaMet.IsZero() && now.Sub(t.quotaMet) >= overtime
}

// stalled returns why the shovel makes no progress, or "" if it does or may yet. consumed tells
// whether the queue in Warren has consumers.
func (t *turn) stalled(now time.Time, limit time.Duration, consumed bool) string {
	waited := now.Sub(t.progressed)
	switch full := t.status.Pending > 0 && t.status.refused(); {
	case full && (waited >= limit || waited >= fullTime && !consumed):
		return queueFull
	case t.status.tooLarge(): // waiting would not help
		return t.status.Reason
	case waited < limit:
		return ""
	case t.status.running() && !t.attached:
		return "the shovel is not connected to the source: for Warren's nodes, the AMQP address leads " +
			"to another broker (see --from-amqp)"
	}
	return fmt.Sprintf("the shovel made no progress for %v: %s", limit,
		cmp.Or(t.status.Reason, t.depth.refusal,
			"check both brokers for alarms, and the source queue for a pause or a delivery-rate"))
}
