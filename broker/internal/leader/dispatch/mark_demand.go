package dispatch

import (
	"math"
	"time"
)

// markDemand decides how many messages are marked ahead: as many as the consumers' prefetch counts
// allow, and more if they would use those up while the next three commands commit. Guarded by the
// dispatcher's mu.
type markDemand struct {
	size           int // messages that were last asked to be marked
	taken, settled int // messages since then
	gets           int // calls of Get that wait for a command

	recent   float64       // settlements and gets, each fading within about one commit
	recentAt time.Time     // when recent was current
	latency  time.Duration // of the slowest recent command

	timer  *time.Timer // runs checkMarks; nil unless it is armed
	active int         // deliveries since the timer was armed
}

func (s *markDemand) restart(size int) { s.size, s.taken, s.settled = size, 0, 0 }

// horizon returns the time for which a mark is requested before it is needed.
func (s *markDemand) horizon() time.Duration { return markHorizon + min(s.latency, maxMarkLatency) }

// countRecent adds n to recent, and returns it.
func (s *markDemand) countRecent(n int) float64 {
	now, horizon := time.Now(), s.horizon()
	s.recent, s.recentAt = s.recent*math.Exp(-now.Sub(s.recentAt).Seconds()/horizon.Seconds())+float64(n), now
	return s.recent
}

// wantedMarks returns how many messages a busy queue marks ahead. That is at least one, so that
// a client that takes one message at a time does not wait for each. The caller holds mu.
func (d *Dispatcher) wantedMarks() int {
	n := max(d.credit()+d.marks.gets, int(3*(d.marks.countRecent(0)-1)))
	if d.consumers.n > 0 { // they may acknowledge all of their deliveries at once
		n += d.unacked.n
	}
	return min(max(n, 1), maxMarked)
}

// credit returns how many messages the consumers could take soon, up to maxMarked. The caller holds mu.
func (d *Dispatcher) credit() int { return min(d.consumerCredit(), d.allowed(d.lead())) }

func (d *Dispatcher) consumerCredit() (n int) {
	if d.single {
		if c := d.nextActive(); c != nil {
			return c.credit()
		}
		return 0
	}
	for c := range d.consumers.unparked {
		n += c.credit()
		if n >= maxMarked {
			return maxMarked
		}
	}
	return n
}

// markForConsumer extends the marks by the credit of a consumer that is about to join. The caller
// holds mu.
func (d *Dispatcher) markForConsumer(c *Consumer) {
	if s := &d.marks; d.stream == nil && !(d.single && d.consumers.n > 0) {
		d.markAhead(min(max(s.size-s.taken, 0)+c.credit(), maxMarked, d.allowed(d.lead())), 0)
	}
}

// renewMarks counts deliveries, and marks further messages once a third of the marks is used or a
// waiting consumer has none. The caller holds mu.
func (d *Dispatcher) renewMarks(delivered int, consumerWaits bool) {
	s := &d.marks
	s.taken, s.active = s.taken+delivered, s.active+delivered
	if 3*max(s.taken, s.settled) > s.size || s.size == 0 && d.limits != nil && d.limits.withheld && d.credit() > 0 ||
		consumerWaits && !s.latest().has(d.env.Machine.LastSequence(d.queue.Number)+1) {
		d.markAhead(d.wantedMarks(), 0)
	}
	d.watchMarks()
}

// noteSettled counts settlements, which return credit. The caller holds mu.
func (d *Dispatcher) noteSettled(n int) {
	if d.consumers.n > 0 && d.stream == nil {
		d.marks.settled += n
		d.marks.countRecent(n)
		d.renewMarks(0, false)
	}
}

// watchMarks has checkMarks run soon. The caller holds mu.
func (d *Dispatcher) watchMarks() {
	if d.marks.timer == nil && !d.closed && d.stream == nil {
		d.marks.timer = time.AfterFunc(markIdleTime, func() { d.mu.Do(d.checkMarks) })
	}
}

// checkMarks withdraws marks if deliveries have slowed down. An idle queue keeps only those for the
// future messages that its consumers have credit for. The caller holds mu.
func (d *Dispatcher) checkMarks() {
	s := &d.marks
	active := s.active
	s.timer, s.active = nil, 0
	switch {
	case d.env.withdrawn.Load() > 0, len(s.inFlight)+d.joining+s.gets > 0 && active == 0:
	case active > 0:
		if n := max(d.wantedMarks(), active); 2*n < s.size-s.taken {
			d.reduceMarks(n, true)
		}
	case d.groups != nil && d.index.IsFull(): // credit cannot be used
		d.reduceMarks(0, false)
		return
	default:
		d.reduceMarks(d.credit(), false)
		return
	}
	d.watchMarks()
}
