package mqtt

import (
	"slices"
	"time"
)

// This file decides which waiting message is sent next. A session's two queues deliver independently,
// but an old state must not replace a new one just because its QoS differs.

const (
	// orderWait is how long a message waits for older ones of the other queue.
	orderWait = 100 * time.Millisecond
	// disconnectWait is how long the messages of a former subscription wait after an UNSUBSCRIBE. A client
	// that is stopping would acknowledge and discard them.
	disconnectWait = 500 * time.Millisecond
)

// The values of delivery.queue.
const (
	qos0Queue = 0
	mainQueue = 1
)

// arrivals holds the messages without a packet from one kind of queue. Its sequences are those of the
// session's own queue.
type arrivals struct {
	list       []*delivery
	last       uint64 // the highest that has arrived
	overtaken  uint64 // the highest that the other queue no longer waits for
	lastBefore uint64 // the highest that an earlier connection can have received
}

func (d *delivery) isOlder(other *delivery) bool { return slices.Compare(d.ID[:], other.ID[:]) < 0 }

// assignNext assigns a packet to the oldest message that need not wait, and reports whether it did.
func (o *outbound) assignNext() bool {
	first, second := &o.arrivals[qos0Queue], &o.arrivals[mainQueue]
	if len(first.list) > 0 && len(second.list) > 0 && second.list[0].isOlder(first.list[0]) {
		first, second = second, first
	}
	for _, a := range [...]*arrivals{first, second} {
		if len(a.list) > 0 && !o.awaitsOlder(a.list[0]) && o.assign(a.list[0]) {
			o.assigned = append(o.assigned, a.list[0])
			a.list[0], a.list = nil, a.list[1:]
			return true
		}
	}
	return false
}

// awaitsOlder reports whether a message must wait for the other queue.
func (o *outbound) awaitsOlder(d *delivery) bool {
	other := &o.arrivals[1-d.queue]
	switch {
	case d.OtherLast <= other.overtaken,
		len(other.list) == 0 && d.OtherLast <= other.last,
		len(other.list) > 0 && d.isOlder(other.list[0]),
		!o.buffer.Writable(): // nothing more arrives
		return false
	case o.waitUntil(d.arrived.Add(orderWait)), o.waitUntil(o.unpaused.Add(orderWait)):
		return true
	}
	other.overtaken = d.OtherLast
	return false
}

// waitUntil reports whether a time is still to come, and then arranges a flush.
func (o *outbound) waitUntil(t time.Time) bool {
	left := time.Until(t)
	if left > 0 && o.timer == nil {
		o.timer = time.AfterFunc(min(left, orderWait), o.wake)
	}
	return left > 0
}

// expectDisconnect starts disconnectWait, unless it has just run.
func (o *outbound) expectDisconnect() {
	if now := time.Now(); now.Sub(o.formerDue) > disconnectWait {
		o.formerDue = now.Add(disconnectWait)
	}
}
