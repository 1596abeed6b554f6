package broker

import (
	"time"

	"github.com/warrenmq/warren/fsm"
)

// ackTimeout returns the acknowledgement timeout for a consumer of the queue: the consumer's own,
// else the queue's, else the broker's. Zero means no timeout.
func (b *Broker) ackTimeout(queue uint64, own time.Duration) time.Duration {
	if own > 0 {
		return own
	}
	if ms, ok := b.machine.ConsumerTimeout(queue); ok {
		return time.Duration(min(ms, maxAckTimeout.Milliseconds())) * time.Millisecond
	}
	return b.config.ConsumerTimeout
}

// age returns the monotonic time since the leadership began.
func (l *leadership) age() time.Duration { return time.Since(l.began) }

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

// expire requeues overdue deliveries and cancels their consumers. Outstanding deliveries are
// ordered by age, so the scan stops at the first one younger than the channel's shortest timeout.
func (ch *Channel) expire(now time.Duration) {
	var late deliverySet
	ch.mu.Lock()
	if ch.minTimeout == 0 || ch.closed {
		ch.mu.Unlock()
		return
	}
	var tags []uint64
	for e := range ch.unacked.all {
		if e.consumer == nil || e.consumer.timeout == 0 {
			continue
		}
		if now-e.since < ch.minTimeout {
			break
		}
		if now-e.since >= e.consumer.timeout {
			tags = append(tags, e.tag)
		}
	}
	for _, tag := range tags {
		ch.unacked.take(tag, tag, late.add)
	}
	ch.mu.Unlock()
	var gone []*consumer
	for e := range late.all {
		if ch.dropConsumer(e.consumer) {
			gone = append(gone, e.consumer)
		}
	}
	for _, t := range late.list { // Requeue before leaving: a queue's next active consumer waits for requeues in flight.
		t.dispatcher.Settle(ch.session.submissions, fsm.Return, t.consumers(), t.sequences()...)
	}
	for _, c := range gone {
		ch.session.leave(c)
		ch.notifyCancelled(Cancellation{Channel: ch.ID, ConsumerTag: c.tag, Cause: AckTimeout, Timeout: c.timeout})
	}
}
