// Package removal names the reasons for which a message leaves a queue, and counts them.
package removal

import "slices"

// Reason is why a message leaves a queue. The zero value is invalid.
type Reason uint8

// The trash stores the numbers of the reasons up to DeliveryLimit, so those must not change.
const (
	Purged Reason = iota + 1
	Deleted
	AutoDeleted // also by x-expires
	DeliveryLimit

	Rejected
	Expired
	MaxLength
	Retention
	Duplicate
	DeadLetterUnroutable
	Erased // selected for deletion by an operator
	Corrupt
	Replaced
	Cancelled
	SessionEnded // the queue's connection or MQTT session
	Transient    // the whole cluster restarted
	DelayedUnroutable
	ExchangeDeleted
	VhostDeleted

	// These reasons discard nothing.
	Acknowledged
	Forwarded // into another queue
)

var names = [...]string{Purged: "purged", Deleted: "deleted", AutoDeleted: "auto_deleted", DeliveryLimit: "delivery_limit",
	Rejected: "rejected", Expired: "expired", MaxLength: "maxlen", Retention: "retention", Duplicate: "duplicate",
	DeadLetterUnroutable: "dead_letter_unroutable", Erased: "erased", Corrupt: "corrupt", Replaced: "replaced",
	Cancelled: "cancelled", SessionEnded: "session_ended", Transient: "transient", DelayedUnroutable: "delayed_unroutable",
	ExchangeDeleted: "exchange_deleted", VhostDeleted: "vhost_deleted", Acknowledged: "acknowledged", Forwarded: "forwarded"}

// String returns the reason's name in the API and the metrics.
func (r Reason) String() string { return names[r] }

// Discards reports whether the message is neither acknowledged nor in another queue afterwards.
func (r Reason) Discards() bool { return r < Acknowledged }

// Restorable reports whether the trash can keep the message.
func (r Reason) Restorable() bool { return r >= Purged && r <= DeliveryLimit }

// Count is the number of messages that were discarded for one reason.
type Count struct {
	Reason      Reason
	Messages    uint64
	First, Last int64 // when the first and the last one were, on the cluster clock in ms
}

// Counts holds a Count for each reason that has occurred, in the order of the reasons.
type Counts []Count

// Add counts n messages at the time now.
func (c *Counts) Add(r Reason, n uint64, now int64) {
	at := 0
	for at < len(*c) && (*c)[at].Reason < r {
		at++
	}
	if at == len(*c) || (*c)[at].Reason != r {
		*c = slices.Insert(*c, at, Count{Reason: r, First: now})
	}
	(*c)[at].Messages += n
	(*c)[at].Last = now
}
