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
	// value is false if the readers may still meet the message.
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
	if !e.full {
		d.addEarly(m.Sequence, true)
	}
	return true, e.full
}

// addEarly has a message scheduled. read says that the readers have passed it. The caller holds mu.
func (d *Dispatcher) addEarly(sequence uint64, read bool) {
	e := &d.early
	if e.passed == nil {
		e.passed = map[uint64]bool{}
	}
	e.passed[sequence] = read
	if !e.scheduling {
		e.scheduling = true
		d.env.Go(d.scheduleEarly)
	}
}

// spareEarly has the messages scheduled whose TTL has ended although they are not due. It returns a
// function that reports whether a message is known not to be early. The caller does not hold mu.
func (d *Dispatcher) spareEarly(now int64) (mayExpire func(sequence uint64) bool) {
	machine, number := d.env.Machine, d.queue.Number
	if !machine.Schedules(number) {
		return func(uint64) bool { return true }
	}
	isTaken := func(sequence uint64) bool {
		_, passed := d.early.passed[sequence]
		return passed || d.unacked.has(sequence)
	}
	d.mu.Lock()
	expired := slices.DeleteFunc(machine.ExpiredIn(number, now, ExpireStep+d.unacked.n), isTaken)
	d.mu.Unlock()
	early, _ := machine.AreEarly(number, ToRuns(expired), ReadAheadBytes, now) // the next check reads again
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, sequence := range expired {
		if early[sequence] && !isTaken(sequence) && len(d.early.passed) < maxEarly && !d.closed {
			d.addEarly(sequence, false)
		}
	}
	return func(sequence uint64) bool {
		isEarly, known := early[sequence]
		return known && !isEarly
	}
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
