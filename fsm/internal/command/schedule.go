package command

import "github.com/warrenmq/warren/fsm/internal/base/wire"

// Schedule atomically turns a queued message into a scheduled one of the same queue, if the header
// that the queue's deliver-at-header names has a later time. Otherwise it has no effect. The broker
// must not name an unacknowledged message, nor deliver it before the command is applied (rule 3).
//
// Message is as for a Release. Result.Messages is 1 if the message was scheduled, and Result.Routed is
// 1 if it was also claimed.
type Schedule Release

func (Schedule) opcode() Opcode { return OpSchedule }

func (c Schedule) appendTo(b []byte) []byte { return Release(c).appendTo(b) }

func decodeSchedule(d *Decoder) Command { return (*Schedule)(d.release()) }

// EnqueueScheduled is like Enqueue, but each message stays scheduled until its due time, whatever the
// queue's policy.
type EnqueueScheduled struct {
	Enqueue
	Due []int64 // in Unix ms, one for each message
}

func (EnqueueScheduled) opcode() Opcode { return OpEnqueueScheduled }

func (c EnqueueScheduled) appendTo(b []byte) []byte {
	b = c.Enqueue.appendTo(wire.AppendArray(b, 2))
	for _, due := range c.Due {
		b = wire.AppendUint(b, uint64(due))
	}
	return b
}

func decodeEnqueueScheduled(d *Decoder) Command {
	d.ExpectArray(2)
	c := &EnqueueScheduled{Enqueue: *d.enqueue()}
	c.Due = make([]int64, len(c.Messages))
	for i := range c.Due {
		c.Due[i] = int64(d.Uint())
	}
	return c
}

// LimitDelayIDs sets how many waiting copies of messages may have an x-delay-id. A lower limit removes
// nothing.
type LimitDelayIDs struct{ Max uint32 }

func (LimitDelayIDs) opcode() Opcode { return OpLimitDelayIDs }

func (c LimitDelayIDs) appendTo(b []byte) []byte {
	return wire.AppendUint(wire.AppendArray(b, 1), uint64(c.Max))
}

func decodeLimitDelayIDs(d *Decoder) Command {
	d.ExpectArray(1)
	return &LimitDelayIDs{Max: d.Uint32()}
}
