package proposer

import (
	"slices"
	"time"

	"github.com/warrenmq/warren/fsm"
)

// A few megabytes of accepted publishes can make gigabytes of copies, so backpressure on the socket
// comes too late for fan-out. The proposer delays it while the disk is behind or memory is scarce. In
// a shared cluster it also delays the other publishes of the vhosts that the disk is behind on, before
// they raise the alarm that blocks everybody.

const (
	// slowCopyRate is the bytes per second of copies that a delayed vhost may still make, so that the
	// acknowledgements behind them are applied even if the cause lasts.
	slowCopyRate = 1 << 20
	// maxFanOutDelay bounds the wait for one command, whose upload may hold memory that others need.
	maxFanOutDelay = 10 * time.Second
	// fanOutRetry is how often delayed fan-out is checked.
	fanOutRetry = 10 * time.Millisecond
)

// fanOut classifies a command by the copies that it makes.
type fanOut uint8

const (
	noFanOut fanOut = iota // no message
	oneCopy
	narrowFanOut
	wideFanOut
)

func fanOutOf(s *Submission, c *fsm.Cost) fanOut {
	switch {
	case c.Copies >= minorWork:
		return wideFanOut
	case c.Copies > 0:
		return narrowFanOut
	}
	switch s.Command.(type) {
	case *fsm.Transaction, *fsm.PublishOrDefer, *fsm.DeadLetter, *fsm.Release:
		if c.Work > 0 {
			return oneCopy
		}
	case *fsm.Move, *fsm.Schedule, *fsm.AppendToStream:
		return oneCopy
	}
	if s.isPublish() {
		return oneCopy
	}
	return noFanOut
}

// fanOutPace holds a tenant to slowCopyRate.
type fanOutPace struct {
	nextFanOut time.Time // until then, fan-out waits if it is under pressure
	copyBytes  int64     // of the entry being cut, if copiesCut is schedule.cuts
	copiesCut  uint64
}

// isDiskBehind reports whether several vhosts share a disk whose unwritten messages near the alarm.
func (p *Proposer) isDiskBehind() bool {
	if len(p.tenants) <= 2 { // one of them is for the clients without a vhost
		return false
	}
	all, large := p.options.Machine.LargeUnwritten()
	_, recent := p.options.Machine.Received()
	return min(all-large, recent) > p.options.MaxUnwritten/8*3
}

// underPressure reports whether a queue's fan-out is limited to slowCopyRate.
func (p *Proposer) underPressure(e *entry, q *Queue, f fanOut) bool {
	if f == oneCopy && !e.diskBehind {
		return false
	}
	if f == wideFanOut && q.account != nil && p.options.Pacer.Throttles(q.account) {
		return true
	}
	all, own := e.costs.Unwritten(q.owner.Vhost)
	if q.tenant.copiesCut == p.cuts {
		own += uint64(q.tenant.copyBytes)
	}
	limit := p.options.MaxUnwritten
	return limit > 0 && (e.diskBehind || all+uint64(e.copyBytes) > limit) && own > limit/minorShare
}

func (p *Proposer) mustDelay(e *entry, q *Queue, f fanOut) bool {
	return f != noFanOut && p.underPressure(e, q, f) && time.Now().Before(q.tenant.nextFanOut)
}

// countFanOut records a command that the entry takes.
func (p *Proposer) countFanOut(e *entry, q *Queue, f fanOut, bytes int64) {
	t := q.tenant
	if t.copiesCut != p.cuts {
		t.copiesCut, t.copyBytes = p.cuts, 0
	}
	t.copyBytes += bytes
	e.copyBytes += bytes
	if p.underPressure(e, q, f) {
		now := time.Now()
		saved := min(max(now.Sub(t.nextFanOut), 0), fanOutRetry)
		t.nextFanOut = now.Add(min(time.Duration(bytes)*(time.Second/slowCopyRate), maxFanOutDelay) - saved)
	}
}

// delay takes a queue out of line for fanOutRetry. The caller holds mu.
func (p *Proposer) delay(q *Queue) {
	p.delayed = append(p.delayed, q)
	if len(p.delayed) > 1 {
		return
	}
	p.retryTimer = time.AfterFunc(fanOutRetry, func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		for _, q := range p.delayed {
			p.activate(q)
		}
		p.delayed = nil
		p.flush()
	})
}

// Backlogged returns the vhosts with a command that has waited for the given time because of its
// vhost's unwritten messages, in ascending order.
func (p *Proposer) Backlogged(wait time.Duration) (vhosts []uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, q := range p.waitingQueues() {
		if s := &q.items[q.head]; time.Since(s.since) >= wait && time.Since(q.tenant.nextFanOut) < wait {
			vhosts = append(vhosts, q.owner.Vhost)
		}
	}
	slices.Sort(vhosts)
	return slices.Compact(vhosts)
}
