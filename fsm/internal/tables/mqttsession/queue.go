package mqttsession

import (
	"math"
	"strings"

	"github.com/warrenmq/warren/fsm/internal/base/digest"
	"github.com/warrenmq/warren/protocol/mqtt/topic"
)

// IsSharedQueue reports whether a name has the form that topic.Queue gives a shared subscription.
func IsSharedQueue(name string) bool {
	const hashDigits = 32
	rest, shared := strings.CutPrefix(name, topic.QueuePrefix+"share-")
	hash := rest[strings.LastIndexByte(rest, '-')+1:]
	return shared && len(hash) == hashDigits && strings.Trim(hash, "0123456789abcdef") == ""
}

// Queue is what MQTT adds to a queue. The queue of a session or of a shared subscription is the parent
// of a second one, which holds what is delivered at QoS 0. Snapshots encode the fields, which therefore
// never change.
type Queue struct {
	Number uint64

	// Of a parent:
	Filter   string // "" unless the subscription is shared
	Created  int64  // Unix ms; 0 if that preceded this record
	Restored uint64 // the first sequence after a restore; 0 if there was none

	Parent uint64 // 0 unless the queue is for QoS 0
	// Limit is the size of a queue for QoS 0, in bytes. For a shared subscription, it is how long its
	// messages wait for a member, in ms: the longest expiry of the sessions that unsubscribed from a backlog.
	Limit   uint64
	Dropped uint64 // messages, from a queue for QoS 0

	// The copies of retained messages lie between two sequences, and have at most this size.
	RetainedFrom, RetainedTo, RetainedCount, RetainedBytes uint64
	OnlyRetainedFrom                                       uint64 // no other message lies between this sequence and RetainedTo
}

// Mix folds the record into its queue's hash. q may be nil.
func (q *Queue) Mix(h uint64) uint64 {
	if q == nil {
		return h
	}
	for _, n := range [...]uint64{uint64(q.Created), q.Restored, q.Parent, q.Limit, q.Dropped,
		q.RetainedFrom, q.RetainedTo, q.RetainedCount, q.RetainedBytes, q.OnlyRetainedFrom} {
		h = digest.Mix(h, n)
	}
	return digest.String(h, q.Filter)
}

// Expires returns how long the queue may be unused, given the period that a policy sets; both are in ms,
// and -1 for ever. Policies expire only a session's own queue, because that ends the whole session.
func (q *Queue) Expires(policy int64) int64 {
	switch {
	case q.Parent == 0 && q.Filter == "":
		return policy
	case q.Parent == 0 && q.Limit > 0:
		return int64(q.Limit)
	}
	return -1
}

// QoS0Share returns what each of a vhost's queues for QoS 0 may hold under one of its limits, which is
// negative if it is not set. Their total has just grown from before to now.
//
// A queue gets as much as was free, so stalled clients leave capacity, or else an equal part. It keeps
// that until it grows again, so equal parts add up: they end at twice the limit for offline sessions, and
// at four times for connected clients. Those also get an eighth of what remains of three times the limit.
func QoS0Share(limit int64, before, now uint64, queues int, connected bool) uint64 {
	if limit < 0 {
		return math.MaxInt64
	}
	total := uint64(min(limit, math.MaxInt64/4))
	left := func(times uint64) uint64 { return times*total - min(before, times*total) }
	share := min(total/uint64(queues), left(2))
	if connected {
		share = min(total/uint64(queues), left(4))
	}
	switch {
	case now-before > total: // copies for many queues
		return share
	case connected:
		return max(share, left(1), left(3)/8)
	}
	return max(share, left(1))
}

// Protects reports whether a message lies among the copies of retained ones. q may be nil.
func (q *Queue) Protects(sequence uint64) bool {
	return q != nil && q.RetainedFrom <= sequence && sequence <= q.RetainedTo
}

// Clone returns a copy, or nil if q is nil.
func (q *Queue) Clone() *Queue {
	if q == nil {
		return nil
	}
	return new(*q)
}
