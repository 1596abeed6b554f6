package shovel

import (
	"errors"
	"fmt"
	"time"

	"github.com/warrenmq/warren/broker/internal/shovel/spec"
	"github.com/warrenmq/warren/fsm"
)

// maxWindows limits a link's backlog to a multiple of its prefetch count, and with it the cancelled
// consumers that the source has to remember.
const maxWindows = 1000

// mayWithhold reports whether the admitted batch may leave copies in the backlog. A stream's position
// and a limited number of messages need acknowledgements in order.
func (t *transfer) mayWithhold() bool {
	to, local := t.outlet.current.(*localDestination)
	if !local || len(t.spec.Destination.URIs) > 1 || t.spec.AckMode == spec.NoAck {
		return false
	}
	_, oneQueue := to.onlyQueue()
	return !oneQueue && t.progress.limit.Load() == nil && len(t.stream.inFlight) == 0 &&
		t.backlog.machine.FeatureLevel() >= fsm.LevelForward
}

// serveBacklog retries what is due, and returns when the next batch may be taken.
func (t *transfer) serveBacklog() error {
	b := t.backlog
	if b.count == 0 {
		return nil
	}
	if err := t.retryWhile(func() bool { return b.full(t.inbox) }); err != nil {
		return err
	}
	return sourceError(t.widen())
}

// retryWhile retries the backlog if that is due, and then until it is empty or wait returns false.
func (t *transfer) retryWhile(wait func() bool) error {
	for b := t.backlog; b.count > 0; {
		if !time.Now().Before(b.due) {
			b.pause = min(max(2*b.pause, minRetry), maxRetry)
			for queue := range b.lines {
				if err := t.retry(queue); err != nil {
					return err
				}
			}
			b.due = time.Now().Add(b.pause)
			t.inbox.setCautious(b.deliveries > t.spareDeliveries)
		}
		waits := b.count > 0 && wait()
		t.outlet.status.withholding(b.describe(), waits || t.credit() <= 0)
		if !waits {
			break
		}
		if err := sleep(t.running, time.Until(b.due)); err != nil {
			return err
		}
	}
	return nil
}

// retry sends a queue the first messages that it lacks, unless it is still full.
func (t *transfer) retry(queue uint64) error {
	b, l := t.backlog, t.backlog.lines[queue]
	if b.machine.IsFull(queue, l.waiting[0].message.bodySize) {
		return nil
	}
	batch := make([]*message, min(len(l.waiting), l.limit))
	for i := range batch {
		batch[i] = new(*l.waiting[i].message)
		batch[i].only = queue
	}
	if err := t.outlet.send(t.lifetime, batch); errors.Is(err, errBodyGone) {
		batch[0].confirmed = true
	} else if err != nil {
		return err
	}
	n := 0
	for ; n < len(batch) && batch[n].confirmed && batch[n].partial == nil; n++ {
		// After a failure of the source, the message is acknowledged when it is delivered again.
		if tag := b.advance(queue); tag != 0 && !t.inbox.ended() {
			t.withheld = append(t.withheld, tag)
		}
		b.pause = 0
	}
	l.limit = min(2*n+1, maxBatch)
	return t.ack(len(t.withheld))
}

// beforeReconnecting follows a failure of the source. It empties the backlog if another connection
// could not add to it, or would bring its messages too close to a delivery limit.
func (t *transfer) beforeReconnecting(failure error) error {
	b := t.backlog
	t.inbox.end(failure)
	return t.retryWhile(func() bool { return b.deliveries >= t.spareDeliveries || b.full(t.inbox) })
}

// credit returns the part of the consumer's prefetch count that the backlog does not use.
func (t *transfer) credit() int { return t.prefetch - max(len(t.backlog.unacked)-t.inherited, 0) }

// widen takes the place of resize while there is a backlog. It replaces a consumer whose credit the
// backlog has used up. For a link, the backlog does not count towards the prefetch count.
func (t *transfer) widen() error {
	b, pending := t.backlog, int(t.progress.pending.Load())
	from, ok := t.source.(replacer)
	if !ok || b.count == 0 || t.cancelled || *t.oneConsumer || pending-t.inherited < t.prefetch ||
		b.deliveries > t.spareDeliveries || b.full(t.inbox) || t.inbox.ended() {
		return nil
	}
	limit := t.spec.Source.Prefetch
	if t.spareDeliveries > 0 {
		limit *= maxWindows
	}
	next := min(max(t.wantedPrefetch(), len(b.unacked)), t.spec.Source.Prefetch, limit-pending)
	if next < max(2*t.credit(), 1) {
		return nil
	}
	// A quorum queue would charge the deliveries of an earlier consumer with the same tag.
	t.widened++
	return t.replace(from, suffixed(t.spec.Source.ConsumerTag, fmt.Sprint(".", 2+t.widened)), next)
}
