package client

import "slices"

// abandonedConsumer is a consumer that has ended here while its cancellation is still in flight.
// Its deliveries are requeued only once the broker has answered. Otherwise the broker would deliver
// them again at once, until they exceed the queue's delivery limit.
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
	if !ch.closed { // otherwise the broker requeues it
		_, _ = (&Delivery{DeliveryTag: deliveryTag, ch: ch, epoch: l.epoch}).enqueueLocked(settleRequeue)
	}
}

// cancelAnswered requeues the deliveries of the abandoned consumer that a request cancelled, if
// any. The caller holds the connection's mu.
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
