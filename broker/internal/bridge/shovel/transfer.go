package shovel

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/internal/format/spec"
)

// idleAfter is how long a shovel with a limit waits for a message before it checks its progress.
const idleAfter = 300 * time.Millisecond

var errStillConsuming = errors.New("the broker did not confirm the end of the consumer")

// transfer moves messages over one connection to the source.
//
// A shovel with a limit must not receive more messages than it will move, because requeuing them
// marks them as redelivered. It therefore works in rounds. Each has a consumer whose prefetch count
// is at most the remaining number, and withholds the acknowledgements that would let that consumer
// exceed the number until it is cancelled.
type transfer struct {
	lifetime
	spec     *spec.Spec
	source   source
	inbox    *inbox
	outlet   *outlet
	rewrite  func(*message) // marks a message that is to be dropped as confirmed
	demand   Demand         // may be nil
	progress *progress
	stream   *streamReader
	log      *slog.Logger

	exchangeQueue *exchangeQueue // nil if the source is a queue
	remote        *remoteSource  // source, if it is a consumer of another broker
	oneConsumer   *bool          // see shovel.oneConsumer
	refusedCheck  *bool          // see shovel.refusedCheck

	prefetch  int  // of the current consumer
	inherited int  // unacknowledged deliveries of the consumer that it has replaced
	consuming bool // it has started, and its end is not confirmed
	cancelled bool // it has been told to end
	resized   bool // it was cancelled only to change the prefetch count

	queue    string
	ackable  uint64          // acknowledgements that this round may still send
	withheld []uint64        // tags of messages that are forwarded but not acknowledged
	dropped  map[uint64]bool // those of them that have reached no queue
}

// prepare declares the source's queue and fixes the number of messages to move.
func (t *transfer) prepare() (err error) {
	from, ready, missing := &t.spec.Source, uint64(0), false
	seemsEmpty := false
	if t.queue = from.Queue; t.queue != "" {
		if ready, missing, err = ensureQueue(t.running, t.source, &from.End); missing {
			err = cmp.Or(t.stream.recordMissing(t.running), err)
		}
		if err == nil {
			seemsEmpty, err = t.checkClassic(ready)
		}
	} else { // a stop must not come between the declaration and the record of its name
		ready, err = t.exchangeQueue.ensure(t.draining, t.source)
		t.queue = t.exchangeQueue.name
	}
	if err == nil {
		err = t.stream.open(t.source, seemsEmpty)
	}
	if err != nil {
		return sourceError(err)
	}
	if t.stream.needsEnd() {
		end, err := t.findEnd(ready)
		if err != nil {
			return sourceError(err)
		}
		t.stream.End = &end
	}
	if t.stream.bounded() {
		t.progress.limit.Store(nil) // an earlier connection may have taken the stream for a queue
	} else if from.DeleteAfter == spec.AfterQueueLength {
		t.progress.setLimit(t.progress.acked.Load() + ready)
	}
	if err := t.stream.begin(t.running); err != nil {
		return err
	}
	return t.saveCount()
}

func sourceError(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("source: %w", err)
}

// run returns nil when the shovel has reached its limit. It calls started when it consumes.
func (t *transfer) run(started func()) error {
	if t.demand != nil {
		return t.runOnDemand(started)
	}
	for t.progress.remaining() > 0 && !t.stream.reached {
		err := t.round(started)
		if err = cmp.Or(err, t.ack(len(t.withheld))); err != nil {
			return err
		}
		if err := t.running.Err(); err != nil && t.progress.remaining() > 0 && !t.stream.reached {
			return err
		}
		if t.resized || t.spec.Source.DeleteAfter != spec.AfterQueueLength || t.progress.remaining() == 0 {
			continue
		}
		if t.stream.bounded() && !t.stream.expectsMore() {
			break
		}
		// Counted messages may have expired or gone to other consumers.
		ready, err := t.source.count(t.running, t.queue)
		if err != nil && !errors.Is(err, errNoQueue) {
			return sourceError(err)
		}
		if ready == 0 {
			break
		}
	}
	return nil
}

// round starts a consumer and forwards messages until it has been cancelled. It starts none while a
// remote stream is empty.
func (t *transfer) round(started func()) error {
	t.prefetch = int(min(uint64(max(t.wantedPrefetch(), 1)), t.progress.remaining()))
	t.ackable, t.inherited, t.cancelled, t.resized = t.progress.remaining()-uint64(t.prefetch), 0, false, false
	var err error
	if t.consuming, err = t.resume(); err != nil {
		return sourceError(err)
	}
	started()
	if !t.consuming {
		return nil
	}
	for {
		if err := t.outlet.connect(t.lifetime); err != nil {
			return err
		}
		idle := t.idleTimeout()
		var check func() error
		if idle == 0 {
			idle, check = t.idleCheck()
		}
		// With half of the window in a batch, the source refills while the destination works.
		batch, err := t.take(min((max(t.prefetch, t.inherited)+1)/2, maxBatch), idle, t.outlet.current.life().Done())
		switch {
		case errors.Is(err, errIdle) && check != nil:
			if err := check(); err != nil {
				return err
			}
			continue
		case errors.Is(err, errPaused) && t.cancelled:
			return nil
		case errors.Is(err, errIdle) && t.cancelled:
			return sourceError(errStillConsuming)
		case err != nil && !errors.Is(err, errIdle):
			return sourceError(err)
		}
		if err := t.forward(batch); err != nil {
			return err
		}
		if !t.cancelled && (errors.Is(err, errIdle) || t.wanted() == 0 || t.stream.reached) {
			if err := t.cancel(); err != nil {
				return sourceError(err)
			}
		}
	}
}

func (t *transfer) cancel() error {
	t.cancelled = true
	if t.remote != nil && t.remote.needsPlaceholder() && !t.stream.isStream {
		return t.remote.cancelBeforeOthers(t.draining, t.queue, t.prefetch)
	}
	return t.source.cancel(t.draining)
}

// idleTimeout returns how long to wait for the next message, or 0 for no limit.
func (t *transfer) idleTimeout() time.Duration {
	switch {
	case t.cancelled:
		return confirmTimeout
	case t.stream.bounded():
		return streamIdleAfter
	case len(t.withheld) > 0 || t.spec.Source.DeleteAfter == spec.AfterQueueLength:
		return idleAfter
	}
	return 0
}

// idleCheck returns a check for a fault that the source does not report, and how long the source may be
// silent before it. Both are zero if none is needed.
func (t *transfer) idleCheck() (after time.Duration, check func() error) {
	switch {
	case t.exchangeQueue != nil:
		return rebindAfter, func() error { return sourceError(t.exchangeQueue.bind(t.draining, t.source)) }
	case t.missesDeletion():
		return maxStreamSilence, t.checkSilentStream
	}
	return 0, nil
}

// wanted returns the number of messages that are still to be forwarded.
func (t *transfer) wanted() uint64 { return t.progress.remaining() - uint64(len(t.withheld)) }

// forward sends a batch, and acknowledges its messages as they are confirmed.
func (t *transfer) forward(batch []*message) error {
	n, err := t.stream.admit(t.draining, batch[:min(uint64(len(batch)), t.wanted())])
	if err != nil {
		return sourceError(err)
	}
	for _, m := range batch[n:] { // closing the source requeues it
		t.discard(m)
	}
	batch = batch[:n]
	early := t.spec.AckMode == spec.NoAck && (n == 0 || batch[0].stored == nil) // an ack removes a stored body
	for _, m := range batch {
		t.rewrite(m)
		if early {
			t.withheld = append(t.withheld, m.tag)
		}
	}
	for {
		if len(t.withheld) > 0 && t.demand == nil {
			if err := t.resize(); err != nil {
				return sourceError(err)
			}
		}
		if err := t.ack(int(min(t.ackable, uint64(len(t.withheld))))); err != nil || len(batch) == 0 {
			return err
		}
		if !slices.ContainsFunc(batch, func(m *message) bool { return m.confirmed }) {
			if err := t.outlet.send(t.lifetime, batch); err != nil {
				return err
			}
		}
		bytes := 0
		batch = slices.DeleteFunc(batch, func(m *message) bool {
			if m.confirmed {
				bytes += m.size
				t.recordConfirm(m, early)
			}
			return m.confirmed
		})
		t.inbox.release(bytes)
	}
}

// recordConfirm follows the confirm of a message, whose tag is already withheld if early is set. With
// no-ack, the message is counted now, because its outcome was unknown at the acknowledgement.
func (t *transfer) recordConfirm(m *message, early bool) {
	if m.dropped {
		t.outlet.status.recordDrop(m)
	}
	if !early {
		t.withheld = append(t.withheld, m.tag)
	}
	switch {
	case t.spec.AckMode == spec.NoAck && m.dropped:
		t.progress.dropped.Add(1)
	case t.spec.AckMode == spec.NoAck:
		t.progress.forwarded.Add(1)
	case m.dropped:
		t.dropped[m.tag] = true
	}
}

// discard drops a delivery that is not forwarded.
func (t *transfer) discard(m *message) {
	if m.unreserve != nil {
		m.unreserve()
	}
	t.inbox.release(m.size)
	t.progress.pending.Add(-1)
}

// ack acknowledges the first n withheld messages.
func (t *transfer) ack(n int) error {
	if n == 0 {
		return nil
	}
	err := t.stream.ack(t.draining, t.withheld[:n])
	if err == nil && t.stream.isStream { // it keeps its messages
		err = t.source.ack(t.draining, t.withheld[:n], nil)
	} else if err == nil {
		err = t.source.ack(t.draining, t.withheld[:n], t.dropped)
	}
	if err != nil {
		t.withheld = nil
		return sourceError(err)
	}
	dropped := len(t.dropped)
	for _, tag := range t.withheld[:n] {
		delete(t.dropped, tag)
	}
	dropped -= len(t.dropped)
	t.withheld = slices.Delete(t.withheld, 0, n)
	t.ackable -= min(t.ackable, uint64(n))
	t.inherited -= min(t.inherited, n)
	t.progress.acked.Add(uint64(n))
	if t.spec.AckMode != spec.NoAck {
		t.progress.forwarded.Add(uint64(n - dropped))
		t.progress.dropped.Add(uint64(dropped))
	}
	t.progress.pending.Add(-int64(n))
	return t.saveCount()
}

// progress counts a shovel's messages. It survives reconnections and restarts.
type progress struct {
	acked     atomic.Uint64          // acknowledged at the source
	forwarded atomic.Uint64          // those of them that the destination has stored
	dropped   atomic.Uint64          // those that have reached no queue
	pending   atomic.Int64           // received over the current connection and not acknowledged
	limit     atomic.Pointer[uint64] // messages to move in total; nil if unlimited or not known yet
	starved   atomic.Bool            // the next message waits for memory that other shovels hold
}

// setLimit has no effect if there is a limit already.
func (p *progress) setLimit(n uint64) { p.limit.CompareAndSwap(nil, &n) }

func (p *progress) remaining() uint64 {
	if limit := p.limit.Load(); limit != nil {
		return *limit - p.acked.Load()
	}
	return math.MaxUint64
}
