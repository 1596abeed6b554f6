package fsm

import "github.com/warrenmq/warren/fsm/internal/msgstore"

// modelStep is a period in which a queue without a TTL does not track individual arrival times. All
// messages that arrive in the period get the arrival time of the last one.
type modelStep struct {
	number int
	clock  int64 // arrival time of the step's last message
	before int64 // arrival time of the previous step's last message; 0 if there is none
}

// arrive records the arrival time of a message that is about to be enqueued.
func (q *modelQueue) arrive(x *modelMessage, now int64) {
	x.ttl = q.ttl
	switch {
	case q.ttl == 0:
		x.arrived = -now
		return
	case q.ttl > 0:
		x.arrived = now
		return
	case len(q.live) == 0:
		q.step = modelStep{number: q.step.number + 1}
	case now != q.step.clock && (q.step.before == 0 || now-q.step.before > msgstore.ArrivalStep):
		q.step = modelStep{number: q.step.number + 1, before: q.step.clock}
	}
	q.step.clock, x.arrived, x.step = now, now, q.step.number
	for i := range q.live {
		if q.live[i].step == x.step {
			q.live[i].arrived = now
		}
	}
}

// expiry returns the Message.Expires value of a live message under its own TTL and the queue's.
func (q *modelQueue) expiry(x *modelMessage) int64 {
	byQueue := max(x.arrived, -x.arrived) + max(x.ttl, q.ttl)
	switch own := max(x.Expires, -x.Expires); {
	case x.ttl < 0 || q.ttl < 0 || x.Expires != 0 && own <= byQueue:
		return x.Expires
	case q.ttl == 0 && x.ttl == 0 && x.arrived < 0:
		return x.arrived
	}
	return byQueue
}

func (q *modelQueue) isExpired(x *modelMessage, now int64) bool {
	at := q.expiry(x)
	return at != 0 && max(at, -at) <= now
}
