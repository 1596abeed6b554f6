package shovel

import (
	"cmp"
	"errors"
	"time"
)

// demandRecheck bounds the delay of a change in demand that no consumer causes, such as a purge.
const demandRecheck = time.Second

// Demand tells how many messages a destination's consumers are waiting for.
type Demand interface {
	// Credit returns that number, up to limit, and whether there are consumers at all.
	Credit(limit int) (credit int, present bool)
	// Watch sends to changed, without blocking, when consumers affect Credit.
	Watch(changed chan<- struct{}) (stop func())
}

// runOnDemand is run for a transfer that has a consumer only while there is demand.
func (t *transfer) runOnDemand(started func()) error {
	changed := make(chan struct{}, 1)
	defer t.demand.Watch(changed)()
	started()
	for {
		if err := t.outlet.connect(t.lifetime); err != nil {
			return err
		}
		var err error
		if t.prefetch, _ = t.demand.Credit(t.wantedPrefetch()); t.prefetch > 0 {
			err = t.roundOnDemand(changed)
		} else {
			_, err = t.forwardNext(demandRecheck, changed)
		}
		if err = cmp.Or(err, t.ack(len(t.withheld)), t.running.Err()); err != nil {
			return err
		}
	}
}

// forwardNext forwards a batch without acknowledging it, unless idle passes or changed receives first.
// paused reports that a cancelled consumer has ended.
func (t *transfer) forwardNext(idle time.Duration, changed <-chan struct{}) (paused bool, err error) {
	batch, err := t.take(min(t.prefetch/2+1, maxBatch), idle, changed)
	if paused = errors.Is(err, errPaused); err != nil && !paused && !errors.Is(err, errIdle) {
		return false, sourceError(err)
	}
	return paused, t.forward(batch)
}

// roundOnDemand runs one consumer. Each acknowledgement lets the source send another message, so it is
// withheld until there is demand for that. The consumer is cancelled when demand has been too low for
// idleAfter, or to change its prefetch count. It has usually used up its credit by then; see resize.
func (t *transfer) roundOnDemand(changed <-chan struct{}) error {
	if err := t.source.consume(t.finishing, t.queue, t.prefetch, t.spec.Source.ConsumerArguments); err != nil {
		return sourceError(err)
	}
	t.consuming, t.cancelled = true, false
	var deadline time.Time // zero while demand is sufficient
	for !t.cancelled {
		wanted, requested := t.wantedPrefetch(), t.prefetch-len(t.withheld)
		credit, present := t.demand.Credit(wanted)
		resize := credit >= 2*t.prefetch || 2*wanted <= t.prefetch
		if n := min(credit-requested, len(t.withheld)); n > 0 && !resize {
			if err := t.ack(n); err != nil {
				return err
			}
			deadline = time.Time{}
		}
		idle := demandRecheck
		if len(t.withheld) == 0 && credit >= min(wanted, t.prefetch) {
			deadline = time.Time{}
		} else {
			deadline = cmp.Or(deadline, time.Now().Add(idleAfter))
			idle = time.Until(deadline)
		}
		if !present || idle <= 0 || resize && requested <= 0 {
			if err := t.cancel(); err != nil {
				return sourceError(err)
			}
		} else if _, err := t.forwardNext(idle, changed); err != nil {
			return err
		}
	}
	return t.forwardRest()
}

// forwardRest forwards what a cancelled consumer has received. RabbitMQ 3.9.0 to 3.9.10 may close the
// connection when a quorum queue's consumer is cancelled with messages in flight; the link then
// reconnects.
func (t *transfer) forwardRest() error {
	for t.consuming {
		before := len(t.withheld)
		if paused, err := t.forwardNext(confirmTimeout, nil); paused || err != nil {
			return err
		} else if len(t.withheld) == before {
			return sourceError(errStillConsuming)
		}
	}
	return nil
}
