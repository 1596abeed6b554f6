package dispatch

import (
	"maps"
	"slices"

	"github.com/warrenmq/warren/fsm"
)

// earlyMessages holds the messages that were read before the time in their deliver-at-header, as after
// a new policy, a requeue or a move. The readers pass them without a mark or a claim, and Env.Schedule
// takes them out of the queue. Guarded by the dispatcher's mu.
type earlyMessages struct {
	possible bool // the queue has deliver-at-header
	// passed has the messages whose fsm.Schedule is not applied yet, which must not be delivered. The
	// value is false if reading has restarted, and will meet the message again.
	passed     map[uint64]bool
	scheduling bool // a goroutine is in Env.Schedule, or about to be
	full       bool // the last attempt to deliver stopped at maxEarly
}

// passIfEarly reports whether a message must not be delivered because it is early. wait is then true if
// the reader must stay at the message until a batch is applied. The caller holds mu.
func (d *Dispatcher) passIfEarly(m *fsm.Message) (early, wait bool) {
	e := &d.early
	if _, known := e.passed[m.Sequence]; known {
		e.passed[m.Sequence] = true
		return true, false
	}
	if !e.possible || !d.env.Machine.IsEarly(d.queue.Number, m, d.env.Clock.Now()) {
		return false, false
	}
	e.full = len(e.passed) >= maxEarly
	if e.full {
		return true, true
	}
	if e.passed == nil {
		e.passed = map[uint64]bool{}
	}
	e.passed[m.Sequence] = true
	if !e.scheduling {
		e.scheduling = true
		d.env.Go(d.scheduleEarly)
	}
	return true, false
}

// scheduleEarly has the early messages scheduled, one batch at a time, until there are none.
func (d *Dispatcher) scheduleEarly() {
	d.mu.Lock()
	defer d.mu.Unlock()
	e := &d.early
	for len(e.passed) > 0 && !d.closed && !d.env.hasEnded() {
		batch := slices.Sorted(maps.Keys(e.passed))
		d.mu.Unlock()
		claimed := d.env.Schedule(d.queue.Number, ToRuns(batch))
		d.mu.Lock()
		if d.env.hasEnded() { // the commands may yet be applied
			return
		}
		for _, sequence := range batch {
			switch {
			case !e.passed[sequence]:
				d.dropAllReadAhead()
			case !d.isGone(sequence): // it has become due
				d.putBack(sequence)
			}
			delete(e.passed, sequence)
		}
		if d.claims != nil {
			d.claims.reserved -= claimed
			d.balance()
		}
		e.full = false
		d.Wake()
	}
	e.passed, e.scheduling = nil, false
}

// restart records that the readers start again at the front of the queue.
func (e *earlyMessages) restart() {
	for sequence := range e.passed {
		e.passed[sequence] = false
	}
}
