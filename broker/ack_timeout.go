package broker

import (
	"time"

	"github.com/warrenmq/warren/broker/internal/leader/dispatch"
	"github.com/warrenmq/warren/broker/internal/leader/unacked"
)

// expiryReceiver is a Receiver that learns which deliveries have timed out, in ascending order.
type expiryReceiver interface {
	Expired(channel uint32, tags []uint64)
}

// ackTimeout returns the acknowledgement timeout for a consumer of the queue: the consumer's own,
// else the queue's, else the broker's. Zero means no timeout.
func (l *leadership) ackTimeout(queue uint64, own time.Duration) time.Duration {
	if own > 0 {
		return own
	}
	if ms, ok := l.machine.ConsumerTimeout(queue); ok {
		return time.Duration(min(ms, maxAckTimeout.Milliseconds())) * time.Millisecond
	}
	return l.consumerTimeout
}

// timeoutsOf returns a function that gives a delivery's acknowledgement timeout, or 0. A get has that
// of its queue, which the function looks up once.
func (ch *Channel) timeoutsOf() func(unacked.Delivery) time.Duration {
	gets := map[*dispatch.Dispatcher]time.Duration{}
	return func(e unacked.Delivery) time.Duration {
		c := consumerOf(e.Consumer)
		switch {
		case ch.session.operator, c != nil && c.AutoAck:
			return 0
		case c != nil:
			return c.timeout
		}
		timeout, known := gets[e.Dispatcher]
		if !known {
			timeout = ch.session.leadership.ackTimeout(e.Dispatcher.Queue().Number, 0)
			gets[e.Dispatcher] = timeout
		}
		return timeout
	}
}

// noteTimeout records that the channel has a consumer or a get with the given acknowledgement
// timeout. The caller holds mu.
func (ch *Channel) noteTimeout(timeout time.Duration) {
	if timeout > 0 && (ch.minTimeout == 0 || timeout < ch.minTimeout) {
		ch.minTimeout = timeout
		ch.session.leadership.hasTimeouts.Store(true)
	}
}

// expireDeliveries requeues the deliveries on all channels whose acknowledgement timeout has
// passed. Its cost is linear in the number of channels and overdue deliveries.
func (l *leadership) expireDeliveries() {
	if !l.hasTimeouts.Load() {
		return
	}
	now := l.age()
	for _, s := range l.listSessions() {
		for _, ch := range s.listChannels() {
			ch.expire(now)
		}
	}
}

// expire requeues overdue deliveries and cancels their consumers.
func (ch *Channel) expire(now time.Duration) {
	var late unacked.Set
	ch.takeOverdue(now, &late)
	var gone []*consumer
	for e := range late.All {
		if c := consumerOf(e.Consumer); c != nil && ch.dropConsumer(c) {
			gone = append(gone, c)
		}
	}
	// Requeue the deliveries before removing the consumers. The next single active consumer then
	// waits for the requeues, which preserves message order.
	for _, t := range late.Groups {
		ch.traceRequeue(&t, "the acknowledgement timed out")
		t.Settler.Settle(ch.session.submissions, ch.abandonedKind(), t.Consumers(), t.Sequences()...)
	}
	for _, c := range gone {
		ch.session.leave(c)
		ch.notifyCancelled(c, Cancellation{Cause: AckTimeout, Timeout: c.timeout})
	}
}

// takeOverdue removes the overdue deliveries, and tells the receiver. Outstanding deliveries are
// ordered by age, so the scan stops at the first one younger than the channel's shortest timeout.
func (ch *Channel) takeOverdue(now time.Duration, late *unacked.Set) {
	ch.mu.Lock()
	defer ch.mu.Unlock()
	if ch.minTimeout == 0 || ch.closed {
		return
	}
	var tags []uint64
	timeoutOf, polled := ch.timeoutsOf(), false
	for e := range ch.unacked.All {
		timeout := timeoutOf(e)
		if timeout == 0 {
			continue
		}
		if now-e.Since < ch.minTimeout {
			break
		}
		if now-e.Since >= timeout {
			tags = append(tags, e.Tag)
			polled = polled || e.Consumer == nil
			ch.timedOut.Add(e.Tag, timeout)
		}
	}
	for _, tag := range tags {
		ch.unacked.Take(tag, tag, late.Add)
	}
	if a := ch.session.attachment; a != nil { // the holder knows which were gets
		a.expired(ch, tags)
	} else if r, ok := ch.session.receiver.(expiryReceiver); ok && len(tags) > 0 {
		r.Expired(ch.ID, tags)
	} else if polled {
		ch.session.receiver.Cancelled(Cancellation{Channel: ch.ID, Cause: AckTimeout, Timeout: ch.timedOut.Timeout})
	}
}
