package failure

import (
	"time"

	"github.com/warrenmq/warren/fsm"
)

// AckTimeout returns the error for a delivery that was not settled in time. Clients match its text,
// which is RabbitMQ's.
func AckTimeout(channel uint32, timeout time.Duration) *Error {
	return Errorf(fsm.PreconditionFailed, "PRECONDITION_FAILED - delivery acknowledgement on channel %d timed out. "+
		"Timeout value used: %d ms. This timeout value can be configured, see consumers doc guide to learn more",
		channel, timeout.Milliseconds())
}

// TimedOut spans the delivery tags of a channel that have timed out. So that its size is fixed, it
// includes the tags between them. The zero value is empty.
type TimedOut struct {
	Timeout     time.Duration // of the latest
	first, last uint64
}

// Add extends the span to a tag, which is not 0.
func (t *TimedOut) Add(tag uint64, timeout time.Duration) {
	if t.first == 0 || tag < t.first {
		t.first = tag
	}
	t.last = max(t.last, tag)
	t.Timeout = timeout
}

// Has reports whether a tag that is not outstanding counts as timed out.
func (t *TimedOut) Has(tag uint64) bool { return tag != 0 && t.first <= tag && tag <= t.last }

// Refuse returns the error for settling a tag that is not outstanding.
func (t *TimedOut) Refuse(channel uint32, tag uint64) error {
	if t.Has(tag) {
		return AckTimeout(channel, t.Timeout)
	}
	return Errorf(fsm.PreconditionFailed, "PRECONDITION_FAILED - unknown delivery tag %d", tag)
}
