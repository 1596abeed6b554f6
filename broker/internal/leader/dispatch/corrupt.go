package dispatch

import (
	"errors"
	"slices"
	"time"

	"github.com/warrenmq/warren/fsm"
)

// Unrepairable reports whether no node can supply some corrupt messages. It must not block.
type Unrepairable func(*fsm.CorruptError) bool

// Skippable returns the corrupt messages of a read error if the reader may continue without them.
// Otherwise it returns nil, and the reader must wait for a repair, which keeps the order.
func (u Unrepairable) Skippable(err error) *fsm.CorruptError {
	if corrupt, ok := errors.AsType[*fsm.CorruptError](err); ok && u != nil && u(corrupt) {
		return corrupt
	}
	return nil
}

// skippedCorrupt holds the corrupt messages that the readers have passed. They stay in the queue.
// Guarded by the dispatcher's mu.
type skippedCorrupt struct {
	runSet
	checkAt time.Time // when retryCorrupt next looks at them
}

func (s *skippedCorrupt) sequences() (all []uint64) {
	for _, r := range s.runs(&runSet{}) {
		for sequence := r.From; sequence <= r.To; sequence++ {
			all = append(all, sequence)
		}
	}
	return all
}

// skipCorrupt handles the results of a read at a cursor. It skips only leading corrupt messages, and
// ends the list before any other, so that a rewind never returns to a skipped one. The caller holds mu.
func (d *Dispatcher) skipCorrupt(list []fsm.Message, next uint64, err error) ([]fsm.Message, uint64, error) {
	if err == nil {
		return list, next, nil
	}
	corrupt := d.env.Unrepairable.Skippable(err)
	if corrupt == nil {
		return slices.Delete(list, 0, len(list)), 0, err
	}
	for _, sequence := range corrupt.Sequences {
		if len(list) > 0 && list[0].Sequence < sequence {
			return slices.DeleteFunc(list, func(m fsm.Message) bool { return m.Sequence > sequence }), sequence, nil
		}
		if !d.unacked.has(sequence) {
			d.corrupt.add(sequence)
		}
	}
	return list, next, nil
}

// reread is Machine.Get for a message that a cursor has passed. A corrupt message that it skips is
// not live. The caller holds mu.
func (d *Dispatcher) reread(sequence uint64) (m fsm.Message, live bool, err error) {
	m, live, err = d.env.Machine.Get(d.queue.Number, sequence)
	if d.env.Unrepairable.Skippable(err) != nil {
		d.corrupt.add(sequence)
		return m, false, nil
	}
	return m, live, err
}

// retryCorrupt puts back the skipped messages that have become readable, and forgets those that are
// gone. The caller holds mu.
func (d *Dispatcher) retryCorrupt() {
	if d.corrupt.n == 0 || time.Now().Before(d.corrupt.checkAt) {
		return
	}
	d.corrupt.checkAt = time.Now().Add(corruptionRetry)
	for _, sequence := range d.corrupt.sequences() {
		switch {
		case d.env.Machine.IsCorrupt(d.queue.Number, sequence):
		case d.isGone(sequence):
			d.corrupt.remove(sequence)
		default:
			d.corrupt.remove(sequence)
			d.putBack(sequence)
		}
	}
}

// keepsCorruptClaims reports whether skipped messages stay claimed. If they were released, the next
// claim could take them again. The caller holds mu.
func (d *Dispatcher) keepsCorruptClaims() bool {
	return d.corrupt.n > 0 && d.consumers.n > 0 && d.claims.purging == 0
}

// corruptClaims returns the number of those claims, which no delivery can use. The caller holds mu.
func (d *Dispatcher) corruptClaims() int {
	if !d.keepsCorruptClaims() {
		return 0
	}
	return len(slices.DeleteFunc(d.env.Machine.Claimed(d.queue.Number, d.corrupt.sequences()), d.claims.releasing.has))
}

// DropClaims records that an fsm.DeleteCorrupt has removed n claimed messages. It does not block.
func (d *Dispatcher) DropClaims(n int) {
	d.mu.Do(func() {
		if d.claims != nil {
			d.claims.reserved -= n
			d.Wake()
		}
	})
}
