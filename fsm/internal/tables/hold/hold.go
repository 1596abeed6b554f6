// Package hold keeps the messages of a restored or recovered cluster until their consumers have had
// time to return. Its rules may change only with a feature level. Times are in ms on the cluster
// clock.
package hold

import (
	"github.com/warrenmq/warren/fsm/internal/base/digest"
	"github.com/warrenmq/warren/fsm/internal/rules/arguments"
)

// Period is how long a hold lasts.
const Period = 24 * 60 * 60 * 1000

// Queue is the hold on one queue or stream. It is immutable, and nil holds nothing. Snapshots
// encode the fields, which therefore never change.
type Queue struct {
	Number uint64
	// Until is the time before which a queue is not deleted as unused, and a stream is not trimmed by
	// age.
	Until int64
	// The surplus is by how much a queue may exceed its length limits, because of messages that were
	// requeued, or that Warren added during the hold. It shrinks with the queue, and has no time limit.
	Surplus, SurplusBytes uint64
}

// End returns Until, or 0 without a hold.
func (h *Queue) End() int64 {
	if h == nil {
		return 0
	}
	return h.Until
}

// Renewed returns a hold that also covers further requeued messages.
func (h *Queue) Renewed(number uint64, until int64, requeued, requeuedBytes uint64) *Queue {
	if h != nil {
		requeued, requeuedBytes = requeued+h.Surplus, requeuedBytes+h.SurplusBytes
	}
	return &Queue{Number: number, Until: until, Surplus: requeued, SurplusBytes: requeuedBytes}
}

// Consumed returns what remains of the hold once a consumer has ended it.
func (h *Queue) Consumed() *Queue {
	if h == nil {
		return nil
	}
	return h.with(0, h.Surplus, h.SurplusBytes)
}

// Shrunk returns the hold with no more surplus than a queue of the given size needs.
func (h *Queue) Shrunk(limits *arguments.Limits, count, bytes uint64) *Queue {
	if h == nil {
		return nil
	}
	return h.with(h.Until, min(h.Surplus, excess(count, limits.Length)), min(h.SurplusBytes, excess(bytes, limits.Bytes)))
}

// Covering returns the hold with at least the surplus that a queue of the given size needs.
func (h *Queue) Covering(limits *arguments.Limits, count, bytes uint64) *Queue {
	return h.with(h.Until, max(h.Surplus, excess(count, limits.Length)), max(h.SurplusBytes, excess(bytes, limits.Bytes)))
}

func excess(size uint64, limit int64) uint64 {
	if limit < 0 {
		return 0
	}
	return size - min(size, uint64(limit))
}

func (h *Queue) with(until int64, surplus, surplusBytes uint64) *Queue {
	switch next := (Queue{Number: h.Number, Until: until, Surplus: surplus, SurplusBytes: surplusBytes}); next {
	case Queue{Number: h.Number}:
		return nil
	case *h:
		return h
	default:
		return new(next)
	}
}

// Discount returns a queue's size without the surplus.
func (h *Queue) Discount(count, bytes uint64) (uint64, uint64) {
	if h == nil {
		return count, bytes
	}
	return count - min(count, h.Surplus), bytes - min(bytes, h.SurplusBytes)
}

// Mix folds the hold into its queue's hash.
func (h *Queue) Mix(sum uint64) uint64 {
	if h == nil {
		return sum
	}
	return digest.Mix(digest.Mix(digest.Mix(sum, uint64(h.Until)), h.Surplus), h.SurplusBytes)
}
