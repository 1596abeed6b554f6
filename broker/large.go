package broker

import (
	"context"
	"time"

	"github.com/warrenmq/warren/fsm"
)

// What is to be written to a client lies in memory once more for each of them. Small messages are bounded by what waits already (Writable); of large
// ones the first can be too much, when many clients get one at the same moment. So when another one is handed out, no more than Config.MaxInFlight may
// wait of all connections together beyond outgoingLeast each. A single one counts for an eighth of that at most: no slow client stops the others.

const (
	largeShare   = 8
	crowdedRetry = 50 * time.Millisecond // until a queue whose next message had to wait looks again
	forcedEvery  = time.Second           // however long they are slow, one large message goes in that time
)

// excess is what counts of the bytes that wait on a connection.
func (a *allowance) excess(bytes int) int64 {
	return min(max(int64(bytes)-outgoingLeast, 0), a.most/largeShare)
}

// reserve has room for a message of so many bytes until release, which is called once the message is counted where it waits. Small ones need none.
func (a *allowance) reserve(bytes int) bool {
	size := a.excess(bytes)
	if size == 0 || a.large.Add(size)-size <= a.most {
		return true
	}
	now, last := time.Now().UnixNano(), a.forced.Load()
	if now-last >= int64(forcedEvery) && a.forced.CompareAndSwap(last, now) {
		return true
	}
	a.large.Add(-size)
	return false
}

func (a *allowance) release(bytes int) { a.large.Add(-a.excess(bytes)) }

// waitInTurn waits until there may be room for a large message, after reserve was refused.
func (l *leadership) waitInTurn(ctx context.Context) error {
	select {
	case <-time.After(crowdedRetry):
		return nil
	case <-l.context.Done():
		return errorf(NotLeader, "NOT_LEADER - this node no longer leads")
	case <-ctx.Done():
		return ctx.Err()
	}
}

// lockInTurn takes mu once there is room for the next message, for a get whose client has read enough of what it got before. It returns how many
// bytes are reserved, which the caller releases.
func (v *view) lockInTurn(ctx context.Context, r Receiver) (reserved int, err error) {
	for {
		v.mu.Lock()
		if size := v.unreadSize(); !r.Full() && v.leadership.broker.outgoing.reserve(size) {
			return size, nil
		}
		v.mu.Unlock()
		if err := v.leadership.waitInTurn(ctx); err != nil {
			return 0, err
		}
	}
}

// readInTurn is readKept once there is room for the next message. It returns how many bytes are reserved, which the caller releases when it needs the
// messages no more.
func (l *leadership) readInTurn(ctx context.Context, q fsm.QueueInfo, from, upto uint64, count int) (kept []fsm.Kept, next uint64, reserved int, err error) {
	for {
		reserved = l.broker.machine.NextKeptSize(q.Number, from)
		if l.broker.outgoing.reserve(reserved) {
			break
		}
		if err := l.waitInTurn(ctx); err != nil {
			return nil, 0, 0, err
		}
	}
	if kept, next, err = l.readKept(ctx, q, from, upto, count, readAheadBytes); err != nil {
		l.broker.outgoing.release(reserved)
	}
	return kept, next, reserved, err
}

// unreadSize returns how large the next message that is read from the queue is, or is likely to be; 0 when there is none. The caller holds mu.
func (v *view) unreadSize() int {
	switch {
	case v.groups != nil && v.groups.aside > 0: // it may be one of these
		return v.lastSize
	case v.levels == nil:
		return v.sizeIn(&v.reading, 0)
	}
	for known := true; ; known = false { // by the levels that there were when the last message was taken: mostly they are still there
		for _, l := range v.levels.levels {
			if size := v.sizeIn(v.readingOf(l.Code), l.Code); size > 0 {
				return size
			}
		}
		if !known {
			return 0
		}
		v.levels.levels = v.leadership.broker.machine.Levels(v.queue.Number, v.levels.levels[:0])
	}
}

// sizeIn is unreadSize of one level.
func (v *view) sizeIn(r *reading, code uint8) int {
	from := r.cursor
	if len(r.ahead) > 0 {
		from = r.ahead[0].Sequence
	}
	if len(r.returned) > 0 && r.returned[0] < from {
		from = r.returned[0]
	} else if len(r.ahead) > 0 {
		return len(r.ahead[0].Body)
	}
	return v.leadership.broker.machine.NextSize(v.queue.Number, code, from)
}
