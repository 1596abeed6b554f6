package shovel

import (
	"errors"
	"fmt"

	"github.com/warrenmq/warren/protocol/amqp091"
)

const (
	// sizeSamples is the number of recent messages whose mean size decides the window.
	sizeSamples = 32
	// maxReturns is how many connections in a row may begin with a higher delivery count.
	maxReturns = 3
)

// arrivals summarizes the deliveries of one connection.
type arrivals struct {
	count    int
	meanSize int    // bytes
	first    uint64 // message.deliveries of the first one
	// requeued is set while the source delivers what an earlier connection may have held. These
	// messages are taken one at a time, so that another interruption counts against only one.
	requeued bool
}

func (a *arrivals) record(m *message, prefetch int) {
	a.count++
	if a.count == 1 {
		a.first = m.deliveries
	}
	a.meanSize += (m.size - a.meanSize) / min(a.count, sizeSamples)
	a.requeued = m.deliveries > 0 && a.count <= prefetch
}

// delivered returns the number of deliveries on this connection.
func (in *inbox) delivered() int {
	in.memory.mu.Lock()
	defer in.memory.mu.Unlock()
	return in.arrivals.count
}

// window returns how many messages may be requested from a remote source: as many as fill half of
// the memory that the inbox can get. It returns 0 if the inbox has ended.
func (in *inbox) window() int {
	m := in.memory
	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case in.err != nil:
		return 0
	case in.arrivals.count == 0 || in.arrivals.requeued:
		return 1
	}
	bytes := max(min(windowBytes, m.limit/2-(m.used-in.bytes))/2, reservedBytes)
	return max(bytes/in.arrivals.meanSize, 1)
}

// deliveryCount returns the number of earlier deliveries that a quorum queue reports.
func deliveryCount(p amqp091.PropertyBytes, redelivered bool) (count uint64) {
	if !redelivered { // the headers are the publisher's
		return 0
	}
	for _, name := range deliveryCountHeaders {
		v, _ := p.Headers().Lookup(name)
		if n, ok := v.Int(); ok && n > 0 {
			count = max(count, uint64(n))
		}
	}
	return count
}

// returns detects a shovel whose reconnections use up the delivery limit of its source.
type returns struct {
	last  uint64 // arrivals.first of the previous connection
	rises int
}

// check returns the failure of a connection, made fatal if the next one must not be opened.
func (r *returns) check(a arrivals, failure error) error {
	if failure == nil || a.count == 0 || isFatal(failure) || errors.Is(failure, errStartOver) {
		return failure
	}
	r.rises++
	if a.first <= r.last {
		r.rises = 0
	}
	if r.last = a.first; r.rises < maxReturns {
		return failure
	}
	return fatalError{fmt.Errorf("stopped, because the source has requeued a message %d times and may drop it at "+
		"its delivery limit; remove the cause, then restart the shovel or link: %w", a.first+1, failure)}
}

// wantedPrefetch returns the prefetch count for a new consumer, or 0 if the source has ended.
func (t *transfer) wantedPrefetch() int {
	if t.remote == nil { // the source waits for the inbox
		return t.spec.Source.Prefetch
	}
	return min(t.inbox.window(), max(t.spec.Source.Prefetch-1, 1)) // leaves 1 for a successor
}

// resize replaces a remote consumer whose prefetch count is off by a factor of two, since AMQP
// cannot change that count. It must be called before acknowledgements are sent, and acts only while
// the consumer has no credit: a quorum queue requeues what is in flight to a cancelled consumer.
func (t *transfer) resize() error {
	held, wanted := int(t.progress.pending.Load()), t.wantedPrefetch()
	grow, shrink := wanted >= 2*t.prefetch, 2*wanted <= t.prefetch
	if t.remote == nil || t.cancelled || t.inherited > 0 || held < t.prefetch || !grow && !shrink {
		return nil
	}
	remaining := t.progress.remaining()
	next := min(wanted, t.spec.Source.Prefetch-held, int(min(remaining, uint64(held+wanted)))-held)
	if next < 1 || grow && next <= t.prefetch {
		return nil
	}
	if t.stream.isStream || *t.oneConsumer { // the next round starts the successor
		t.resized = true
		return t.cancel()
	}
	err := t.remote.replace(t.draining, t.queue, next, t.stream.asQueue())
	if code := serverCode(err); code != 0 && code != amqp091.NotFound && code != amqp091.ConnectionForced {
		*t.oneConsumer = true
	}
	t.prefetch, t.inherited, t.ackable = next, held, remaining-uint64(next)
	return err
}
