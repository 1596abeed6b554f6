// Package removal names the reasons for which a message leaves a queue, and counts them.
package removal

import (
	"slices"

	"github.com/warrenmq/warren/fsm/internal/base/feature"
)

// Reason is why a message leaves a queue. The zero value is invalid.
type Reason uint8

// The trash stores the numbers of the reasons up to Selected, so those must not change.
const (
	Purged Reason = iota + 1
	Deleted
	AutoDeleted // also by x-expires
	DeliveryLimit

	// The trash takes these from feature.FullTrash on.
	DeadLetterUnroutable
	DelayedUnroutable
	ExchangeDeleted
	ShovelUnroutable
	Undeliverable  // its MQTT client cannot receive it
	OverLimit      // it was queued before a length limit or a stream's retention was lowered
	Transient      // the whole cluster restarted
	SessionExpired // of MQTT
	SessionDeleted // of MQTT, by an operator
	Selected       // by an operator, for the trash

	Rejected
	Expired
	MaxLength
	Retention
	Duplicate
	Erased // selected by an operator, and not for the trash
	Corrupt
	Replaced
	Cancelled
	SessionEnded // the queue's connection has ended, or a client has ended its MQTT session
	VhostDeleted

	// These reasons discard nothing.
	Acknowledged
	Forwarded // into another queue
)

var names = [...]string{Purged: "purged", Deleted: "deleted", AutoDeleted: "auto_deleted", DeliveryLimit: "delivery_limit",
	DeadLetterUnroutable: "dead_letter_unroutable", DelayedUnroutable: "delayed_unroutable", ExchangeDeleted: "exchange_deleted",
	ShovelUnroutable: "shovel_unroutable", Undeliverable: "undeliverable", OverLimit: "over_limit", Transient: "transient",
	SessionExpired: "session_expired", SessionDeleted: "session_deleted", Selected: "selected",
	Rejected: "rejected", Expired: "expired", MaxLength: "maxlen", Retention: "retention", Duplicate: "duplicate",
	Erased: "erased", Corrupt: "corrupt", Replaced: "replaced", Cancelled: "cancelled", SessionEnded: "session_ended",
	VhostDeleted: "vhost_deleted", Acknowledged: "acknowledged", Forwarded: "forwarded"}

// String returns the reason's name in the API and the metrics.
func (r Reason) String() string { return names[r] }

// Discards reports whether the message is neither acknowledged nor in another queue afterwards.
func (r Reason) Discards() bool { return r < Acknowledged }

// Restorable reports whether the trash can keep the message at a feature level.
func (r Reason) Restorable(level uint16) bool {
	return r >= Purged && (r <= DeliveryLimit && level >= feature.Trash || r <= Selected && level >= feature.FullTrash)
}

// Requested reports whether a client or an operator has asked for a restorable removal.
func (r Reason) Requested() bool {
	return r == Purged || r == Deleted || r == SessionDeleted || r == Selected
}

// Recurs reports whether one queue, exchange or session can lose messages for the reason again and again,
// as opposed to once for each purge or deletion of a queue.
func (r Reason) Recurs() bool { return r >= DeliveryLimit }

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
