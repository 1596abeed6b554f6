package chaos

import (
	"context"
	"time"

	"github.com/warrenmq/warren/broker/history"
	"github.com/warrenmq/warren/cmd/internal/tools/chaos/clients"
)

const offsetKey = "x-stream-offset" // a consumer argument and a header

// followStream reads every message of a stream once. It keeps each session as long as it can, and
// continues at the next offset on a new one.
func (a *agent) followStream(l *streamLedger) {
	for next := int64(0); a.consuming.Err() == nil; {
		next = a.readStream(a.consuming, l, atOffset, next)
	}
}

// sampleStream reads a stream for short periods, in turn from its start, its tail and a random offset.
// In the final drain, it reads all that the stream has retained.
func (a *agent) sampleStream(l *streamLedger) {
	for turn := a.rand.IntN(3); a.disrupting.Err() == nil; turn++ {
		ctx, cancel := context.WithTimeout(a.disrupting, a.randomDuration(200*time.Millisecond, 6*time.Second))
		switch turn % 3 {
		case 0:
			a.readStream(ctx, l, atOffset, 0)
		case 1:
			a.readStream(ctx, l, atTail, 0)
		default:
			a.readStream(ctx, l, atOffset, a.rand.Int64N(l.delivered()+1))
		}
		cancel()
	}
	a.followStream(l)
}

// workAtCursor consumes at the stream's cursor on a series of sessions. It is the standby while the
// worker of the other protocol is active.
func (a *agent) workAtCursor(l *streamLedger) {
	for a.disrupting.Err() == nil {
		ctx, cancel := context.WithTimeout(a.disrupting, a.randomDuration(200*time.Millisecond, 6*time.Second))
		a.readStream(ctx, l, atCursor, 0)
		cancel()
	}
	for a.consuming.Err() == nil {
		a.readStream(a.consuming, l, atCursor, 0)
	}
}

// readStream reads a stream on one session, until the session ends or ctx is done. It returns the
// offset after the last delivery, or from if there was none.
func (a *agent) readStream(ctx context.Context, l *streamLedger, start streamStart, from int64) (next int64) {
	_, reconnects := a.protocol.(*clients.Native)
	subscription := l.subscribing(a.name, start, from, reconnects)
	s, err := a.protocol.Open(ctx, a.name, func(d *clients.Delivery, _ clients.Disposition) { subscription.settled(offsetOf(d)) })
	if err != nil {
		return from // ctx is done
	}
	defer a.disconnect(s)
	arguments := map[string]any{offsetKey: "first"}
	switch {
	case start == atCursor:
		arguments["x-stream-cursor"] = "workers"
	case start == atTail:
		arguments[offsetKey] = "next"
	case from > 0:
		arguments[offsetKey] = from
	}
	c, err := s.ConsumeWith(a.consuming, l.name, 1+a.rand.IntN(200), arguments)
	a.reportUnexpected("consuming from stream "+l.name, err)
	subscription.started()
	for next = from; c != nil; {
		d, err := c.Next(ctx)
		a.reportUnexpected("receiving from stream "+l.name, err)
		if d == nil {
			break
		}
		if history.Read(d.Body) != d.ID {
			a.history.Violation("stream %s delivered a body that was never published: message ID %q, %d bytes", l.name, d.ID, len(d.Body))
		}
		subscription.delivered(offsetOf(d), d.ID, d.Redelivered)
		next = offsetOf(d) + 1
		if how, held := a.streamDisposition(start); !held {
			subscription.settling(offsetOf(d), how == clients.Requeue)
			s.Settle(d, how)
		}
	}
	return next
}

// offsetOf returns the offset of a stream's delivery, or -1 if it has none.
func offsetOf(d *clients.Delivery) int64 {
	if offset, ok := d.Headers[offsetKey].(int64); ok {
		return offset
	}
	return -1
}

// streamDisposition chooses how to settle a delivery. A worker holds a few until its session ends.
// During the final drain everything is acknowledged.
func (a *agent) streamDisposition(start streamStart) (how clients.Disposition, held bool) {
	switch n := a.rand.IntN(200); {
	case a.disrupting.Err() != nil || n < 180:
		return clients.Ack, false
	case n < 184:
		return clients.Reject, false
	default:
		return clients.Requeue, n == 199 && start == atCursor
	}
}
