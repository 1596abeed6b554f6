package consumerlag

import (
	"testing"
	"time"
)

const (
	fullSpeed = 60   // messages that the publishers send per millisecond
	window    = 4000 // of all publishers
)

// consumers take so many messages per millisecond while publishers send, and while they do not.
type consumers struct{ crowded, alone int }

// queue models one queue in steps of a millisecond.
type queue struct {
	Governor
	now, arrived   time.Time
	waiting, ready int
}

// run returns the publish and delivery rates in percent of fullSpeed.
func (q *queue) run(d time.Duration, c consumers) (published, delivered int) {
	steps := int(d.Milliseconds())
	for range steps {
		q.now = q.now.Add(time.Millisecond)
		credit := c.alone
		if q.waiting < window {
			q.waiting, q.arrived, credit = q.waiting+fullSpeed, q.now, c.crowded
		}
		if !q.Holds(q.now, q.arrived) {
			n := min(q.waiting, 2048)
			q.Published(n, q.now)
			q.waiting, q.ready, published = q.waiting-n, q.ready+n, published+n
		}
		n := min(credit, q.ready)
		q.Delivered(n, n < credit)
		q.ready, delivered = q.ready-n, delivered+n
	}
	return 100 * published / (steps * fullSpeed), 100 * delivered / (steps * fullSpeed)
}

func TestCrowdedOutConsumersKeepUp(t *testing.T) {
	var q queue
	for second := range 30 {
		if _, delivered := q.run(time.Second, consumers{15, 60}); delivered < 45 || q.ready > 15_000 {
			t.Fatalf("second %d: delivered %d%%, and %d messages wait", second, delivered, q.ready)
		}
	}
}

func TestOtherConsumersLeavePublishersAtFullSpeed(t *testing.T) {
	for name, c := range map[string]consumers{
		"absent": {}, "slow": {1, 1}, "half as fast": {30, 30}, "nearly as fast": {53, 53}, "fast": {70, 200},
		"crowded out, but slow anyway": {7, 18},
	} {
		if published, _ := new(queue).run(time.Minute, c); published < 99 {
			t.Errorf("%s: published %d%%", name, published)
		}
	}
}

func TestPacingEndsWhenConsumersSlowDown(t *testing.T) {
	for _, c := range []consumers{{}, {5, 5}} {
		var q queue
		q.run(3*time.Second, consumers{15, 60})
		q.run(400*time.Millisecond, c)
		if published, _ := q.run(time.Second, c); published < 99 {
			t.Errorf("%v: published %d%%", c, published)
		}
	}
}
