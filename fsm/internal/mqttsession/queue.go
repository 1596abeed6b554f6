package mqttsession

import "github.com/warrenmq/warren/fsm/internal/digest"

// Queue is what MQTT adds to a queue. The queue of a session or of a shared subscription is the parent
// of a second one, which holds what is delivered at QoS 0. Snapshots encode the fields, which therefore
// never change.
type Queue struct {
	//lint:ignore U1000 msgpack reads its tag
	_msgpack struct{} `msgpack:",as_array"`

	Number uint64

	// Of a parent:
	Filter   string // "" unless the subscription is shared
	Created  int64  // Unix ms; 0 if that preceded this record
	Restored uint64 // the first sequence after a restore; 0 if there was none

	// Of a queue for QoS 0:
	Parent   uint64
	MaxBytes uint64
	Dropped  uint64 // messages

	// The copies of retained messages lie between two sequences, and have at most this size.
	RetainedFrom, RetainedTo, RetainedCount, RetainedBytes uint64
	OnlyRetainedFrom                                       uint64 // no other message lies between this sequence and RetainedTo
}

// Mix folds the record into its queue's hash. q may be nil.
func (q *Queue) Mix(h uint64) uint64 {
	if q == nil {
		return h
	}
	for _, n := range [...]uint64{uint64(q.Created), q.Restored, q.Parent, q.MaxBytes, q.Dropped,
		q.RetainedFrom, q.RetainedTo, q.RetainedCount, q.RetainedBytes, q.OnlyRetainedFrom} {
		h = digest.Mix(h, n)
	}
	return digest.String(h, q.Filter)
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
