package flow

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/fsm"
)

// pacerFixture feeds a Pacer with simulated applied publishes.
type pacerFixture struct {
	*Pacer
	backlog map[uint64]uint64 // bytes, by queue number
}

// publish waits as Session.Publish does and adds a message to a queue. If consumed is set, it then
// removes the message again.
func (p *pacerFixture) publish(s *Account, queue uint64, size int, consumed bool) {
	_ = p.Wait(context.Background(), s, nil)
	p.backlog[queue] += uint64(size)
	if consumed {
		defer func() { p.backlog[queue] -= uint64(size) }()
	}
	charges := p.Begin()
	charges.Add(s, size, &fsm.Result{Routed: 1, Longest: fsm.Backlog{Queue: queue, Bytes: p.backlog[queue]}})
	charges.End()
}

// A publisher whose queue is consumed is unaffected. A publisher whose queue grows slows down with
// the headroom, but never stops.
func TestPacerThrottlesOnlyGrowingQueues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &pacerFixture{NewPacer(), map[uint64]uint64{}}
		const size = 10_000
		run := func(s *Account, queue uint64, consumed bool, d time.Duration) (rate int) {
			for end := time.Now().Add(d); time.Now().Before(end); {
				p.publish(s, queue, size, consumed)
				time.Sleep(time.Millisecond)
				rate += size
			}
			return rate / int(d.Seconds())
		}
		grower, steady := &Account{}, &Account{}
		full := run(grower, 1, false, 3*time.Second)
		for _, left := range []uint64{4 << 20, 1 << 20, 100_000} {
			p.set(true, left)
			run(grower, 1, false, 3*time.Second)
			want := float64(left) / paceTime.Seconds()
			if got := float64(run(grower, 1, false, 20*time.Second)); got < want/2 || got > want*1.1 {
				t.Errorf("headroom %d: the growing queue receives %.0f bytes/s, want %.0f", left, got, want)
			}
			if !p.Throttles(grower) {
				t.Errorf("headroom %d: the publisher to the growing queue is not throttled", left)
			}
			run(steady, 2, true, 3*time.Second)
			if got := run(steady, 2, true, 3*time.Second); got < full*9/10 || p.Throttles(steady) {
				t.Errorf("headroom %d: the consumed queue receives %d bytes/s, want about %d", left, got, full)
			}
		}
		p.set(true, 0)
		began := time.Now()
		p.publish(grower, 1, 1<<20, false)
		p.publish(grower, 1, 1<<20, false)
		if took := time.Since(began); took < maxPause || took > 2*maxPause+time.Millisecond {
			t.Errorf("two publishes without headroom took %v", took)
		}
		p.set(false, 0)
		if p.Throttles(grower) {
			t.Error("a publisher is throttled far from the watermark")
		}
	})
}

// Two throttled publishers each get half of the rate.
func TestPacerSharesHeadroom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &pacerFixture{NewPacer(), map[uint64]uint64{}}
		const left, size = 1 << 20, 1000
		p.set(true, left)
		shares := []*Account{{}, {}}
		sent := 0
		done := time.Now().Add(40 * time.Second)
		for time.Now().Before(done) {
			for _, s := range shares {
				p.publish(s, 1, size, false)
				if time.Until(done) < 20*time.Second {
					sent += size
				}
			}
			time.Sleep(100 * time.Microsecond)
		}
		if got, want := float64(sent)/20, left/paceTime.Seconds(); got < want/3 || got > want*1.2 {
			t.Errorf("two publishers together get %.0f bytes/s, want %.0f", got, want)
		}
	})
}

func TestPacerSharesHeadroomAmongVhostsFirst(t *testing.T) {
	p, now := NewPacer(), time.Now()
	p.set(true, 1<<20)
	p.startWindow(now)
	quiet := &Account{Vhost: 2}
	p.charge(quiet, 1, now)
	for range 100 {
		p.charge(&Account{Vhost: 1}, 1, now)
	}
	if got, want := p.decay(quiet, now), 1<<20/paceTime.Seconds()/2; got != want {
		t.Errorf("beside 100 publishers of another vhost, one gets %.0f bytes/s, want %.0f", got, want)
	}
}
