package client

import "slices"

// abandonedConsumer is a consumer that has ended in the client while its cancel request is still in
// flight. Its deliveries are requeued only once the broker has answered that request. Otherwise the
// broker would deliver them again at once, until they exceed the queue's delivery limit.
type abandonedConsumer struct {
	ch         *Channel
	tag        string
	cancelRID  uint64
	deliveries []uint64 // delivery tags; bounded by the consumer's prefetch
}

// requeueUnwanted requeues a delivery whose consumer has ended. The caller holds the connection's
// mu.
func (l *link) requeueUnwanted(ch *Channel, consumerTag string, deliveryTag uint64) {
	for _, a := range l.abandoned {
		if a.ch == ch && a.tag == consumerTag {
			a.deliveries = append(a.deliveries, deliveryTag)
			return
		}
	}
	if !ch.closed { // the broker itself requeues the deliveries of a closed channel
		_, _ = (&Delivery{DeliveryTag: deliveryTag, ch: ch, epoch: l.epoch}).enqueueLocked(settleRequeue)
	}
}

// cancelAnswered handles the response to the cancel request with ID rid. If that request was for an
// abandoned consumer, it requeues the consumer's deliveries. The caller holds the connection's mu.
func (l *link) cancelAnswered(rid uint64) {
	i := slices.IndexFunc(l.abandoned, func(a *abandonedConsumer) bool { return a.cancelRID == rid })
	if i < 0 {
		return
	}
	a := l.abandoned[i]
	l.abandoned = slices.Delete(l.abandoned, i, i+1)
	for _, tag := range a.deliveries {
		l.requeueUnwanted(a.ch, a.tag, tag)
	}
}
