package drain

import (
	"time"

	"github.com/warrenmq/warren/broker/internal/stats/traffic"
)

// minLoop is the number of fruitless redeliveries within the Window that indicate a requeue loop.
const minLoop = 10

// progress is what happened to a queue within a window of time.
type progress struct {
	polled  bool // a client takes messages with gets
	moving  bool // messages were settled, or delivered for the first time
	looping bool // messages were redelivered repeatedly, and none left the queue
	// halted is set if the queue had messages when the window began, and has neither delivered nor
	// settled any since.
	halted bool
}

func measure(r *traffic.Report, window time.Duration) (p progress) {
	now := &r.Current
	then, known := r.Earlier(window) // a new leader has no samples of that age
	change := func(of ...traffic.Metric) int64 { return now.Sum(of...) - then.Sum(of...) }
	taken := change(traffic.Deliver, traffic.DeliverNoAck, traffic.Get, traffic.GetNoAck)
	acked := change(traffic.Ack, traffic.DeliverNoAck, traffic.GetNoAck)
	redelivered := change(traffic.Redeliver)
	left := change(traffic.Publish) - change(traffic.Ready, traffic.Unacked)
	rejected := left > 0 && change(traffic.Unacked) < 0 // rejections have no counter
	hadMessages := known && then.Sum(traffic.Ready, traffic.Unacked) > 0

	// A get whose message is requeued is how tools look at a queue; it does not drain it.
	p.polled = change(traffic.GetNoAck, traffic.GetEmpty) > 0 ||
		change(traffic.Get) > 0 && (left > 0 || now[traffic.Unacked] > 0)
	// A consumer that reconnects once also gets redeliveries, but still holds them.
	p.looping = hadMessages && acked == 0 && left == 0 && redelivered >= 2*now[traffic.Unacked]+minLoop
	p.moving = !p.looping && (acked > 0 || rejected || taken > redelivered)
	p.halted = hadMessages && taken == 0 && acked == 0 && !rejected
	return p
}
