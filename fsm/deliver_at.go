package fsm

import "github.com/warrenmq/warren/fsm/internal/rules/deliverat"

// Below feature.ScheduledJobs, the exchange to which a message was published delays it for
// deliver-at-header, as it would for x-delay. Such messages stay there after the level has risen.

// deliverAtHeader returns the header that all the queues name, or "".
func deliverAtHeader(queues []*queue) string {
	if len(queues) == 0 || queues[0].rules.DeliverAtHeader == "" {
		return ""
	}
	for _, q := range queues[1:] {
		if q.rules.DeliverAtHeader != queues[0].rules.DeliverAtHeader {
			return ""
		}
	}
	return queues[0].rules.DeliverAtHeader
}

// delayUntilHeader replaces the route of a message with a delay at its first exchange, if the time in
// the header is still ahead. now is the real time in Unix ms.
func (r *router) delayUntilHeader(header string, properties []byte, now int64, level uint16) {
	if ms := deliverat.Delay(properties, header, now, level); ms > 0 {
		r.delay, r.deliverAt = ms, header
		r.delayAtFirst()
	}
}

// awaitedHeader returns the header for whose time a message has waited at e, or "". queues are its
// destinations. e may be nil if there are none.
func awaitedHeader(e *exchange, queues []*queue, properties []byte) string {
	if header := deliverAtHeader(queues); header != "" && !(e.obeysDelayHeader() && delayOf(properties) > 0) {
		return header
	}
	return ""
}

// mayAwaitMessages reports whether deliver-at-header may be delaying messages for q. Apply cannot tell
// where delayed messages will go without reading files.
func (q *queue) mayAwaitMessages() bool {
	if q.rules.DeliverAtHeader == "" {
		return false
	}
	for _, delayed := range q.vhost.delayQueues {
		if delayed.messages.Len() > 0 {
			return true
		}
	}
	return false
}
