package dispatch

import (
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/internal/leader/minheap"
	"github.com/warrenmq/warren/fsm"
)

// deferredMessage is a queued message that must not be delivered before the time at, in Unix ms on
// the clock that timestamps log entries. The time is also in the replicated state, so a new leader
// finds it when it reads the message.
type deferredMessage struct {
	at       int64
	sequence uint64
}

// byDueTime orders the heap of deferred messages. A message that has left the queue stays in the
// heap until it is due or pruneDeferred runs.
var byDueTime = minheap.Order[deferredMessage]{Less: func(a, b deferredMessage) bool { return a.at < b.at }}

// deferIfEarly reports whether a message is not due yet, and if so keeps it for later. Queues with
// groups never defer, whatever their policy, because later messages of the group would overtake the
// deferred one. The caller holds mu.
func (d *Dispatcher) deferIfEarly(m *fsm.Message) bool {
	if m.NotBefore == 0 || d.groups != nil || m.NotBefore <= d.env.Clock.Now() {
		return false
	}
	byDueTime.Push(&d.deferred, deferredMessage{m.NotBefore, m.Sequence})
	if len(d.deferred) > d.deferredLimit {
		d.pruneDeferred()
	}
	return true
}

// pruneDeferred drops the deferred messages that have left the queue. The caller holds mu.
func (d *Dispatcher) pruneDeferred() {
	d.deferred = slices.DeleteFunc(d.deferred, func(m deferredMessage) bool { return d.isGone(m.sequence) })
	byDueTime.Init(d.deferred)
	d.deferredLimit = 2*len(d.deferred) + deferredSpare
}

// releaseDeferred makes the deferred messages that are due deliverable. The caller holds mu.
func (d *Dispatcher) releaseDeferred() {
	if len(d.deferred) == 0 {
		return
	}
	for now := d.env.Clock.Now(); len(d.deferred) > 0 && d.deferred[0].at <= now; {
		d.putBack(byDueTime.Pop(&d.deferred).sequence)
	}
}

// untilDeferred returns how long to wait before checking again for messages whose retry delay has
// ended, or 0 if no message is delayed. The wait is capped, because the log's clock may run faster
// than real time. The caller holds mu.
func (d *Dispatcher) untilDeferred() time.Duration {
	if len(d.deferred) == 0 {
		return 0
	}
	wait := time.Duration(d.deferred[0].at-d.env.Clock.Now()) * time.Millisecond
	return min(max(wait, time.Millisecond), maxDeferredWait)
}
