package dispatch

import (
	"context"
	"slices"

	"github.com/warrenmq/warren/broker/internal/leader/proposer"
)

// hold is the state of a dispatcher between Hold and Release.
type hold struct {
	exclusive bool          // an absent consumer may be exclusive
	released  chan struct{} // closed by Release
}

// Hold keeps a new dispatcher's queue as the previous leader left it, because absent clients may
// hold any of its messages. Until Release, no message is delivered or expired, and the queue counts
// as in use. Consumers may join, but wait if they are exclusive or the argument says that an absent
// one may be. Callers that read or remove ready messages must call AwaitRelease first.
func (d *Dispatcher) Hold(exclusive bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.hold.Store(&hold{exclusive: exclusive, released: make(chan struct{})})
	d.frozen++
	d.joining++
}

// IsHeld reports whether Hold is in effect. It takes no lock.
func (d *Dispatcher) IsHeld() bool { return d.hold.Load() != nil }

// AwaitRelease waits while Hold is in effect.
func (d *Dispatcher) AwaitRelease(ctx context.Context) error {
	h := d.hold.Load()
	if h == nil {
		return nil
	}
	select {
	case <-h.released:
		return nil
	case <-d.env.Ended:
		return proposer.NotLeaderError()
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Release ends the hold and starts deliveries. joined compares consumers by when they first joined;
// equal ones keep their order. It does not block.
func (d *Dispatcher) Release(joined func(a, b *Consumer) int) {
	d.mu.Do(func() {
		defer close(d.hold.Swap(nil).released)
		d.frozen--
		d.thaws++
		d.joining--
		if d.closed {
			return
		}
		consumers := d.consumers.all()
		slices.SortStableFunc(consumers, joined)
		d.consumers = roundRobin{}
		for _, c := range consumers {
			d.consumers.add(c)
		}
		d.finishAdoption(consumers)
		if d.noteLeft(nil) {
			d.submitAbsence()
		}
	})
}
