package client

// consumerName identifies a consumer to the broker.
type consumerName struct {
	ch  *Channel
	tag string
}

// abandonedConsumer is a consumer that has ended in the client while its cancel request is still in
// flight. Its deliveries are requeued only once the broker has answered that request. Otherwise the
// broker would deliver them again at once.
type abandonedConsumer struct {
	consumerName
	cancels    int      // unanswered requests; more than one if the tag was reused
	deliveries []uint64 // delivery tags; bounded by the consumer's prefetch
}

// abandonedConsumers holds the abandoned consumers of a link. The zero value is empty.
type abandonedConsumers struct {
	byName   map[consumerName]*abandonedConsumer
	byCancel map[uint64]*abandonedConsumer // by request ID
}

func (all *abandonedConsumers) add(name consumerName, cancelRID uint64) {
	if all.byName == nil {
		all.byName, all.byCancel = map[consumerName]*abandonedConsumer{}, map[uint64]*abandonedConsumer{}
	}
	a := all.byName[name]
	if a == nil {
		a = &abandonedConsumer{consumerName: name}
		all.byName[name] = a
	}
	a.cancels++
	all.byCancel[cancelRID] = a
}

// requeueUnwanted requeues a delivery whose consumer has ended. The caller holds the connection's
// mu.
func (l *link) requeueUnwanted(ch *Channel, consumerTag string, deliveryTag uint64) {
	if a := l.abandoned.byName[consumerName{ch, consumerTag}]; a != nil {
		a.deliveries = append(a.deliveries, deliveryTag)
	} else if !ch.closed { // the broker itself requeues the deliveries of a closed channel
		_, _ = (&Delivery{DeliveryTag: deliveryTag, ch: ch, epoch: l.epoch}).enqueueLocked(settleUnseen)
	}
}

// cancelAnswered handles the response to the cancel request with ID rid. If that request was for an
// abandoned consumer, it requeues the consumer's deliveries. The caller holds the connection's mu.
func (l *link) cancelAnswered(rid uint64) {
	a := l.abandoned.byCancel[rid]
	if a == nil {
		return
	}
	delete(l.abandoned.byCancel, rid)
	a.cancels--
	if a.cancels > 0 {
		return
	}
	delete(l.abandoned.byName, a.consumerName)
	for _, tag := range a.deliveries {
		l.requeueUnwanted(a.ch, a.tag, tag)
	}
}
