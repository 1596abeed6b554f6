package msgstore

import (
	"slices"

	"github.com/warrenmq/warren/fsm/internal/base/digest"
)

// maxEarlierTTLs bounds a queue's EarlierTTLs. Beyond it, the last two get the longer TTL.
const maxEarlierTTLs = 16

// EarlierTTL is the TTL with which some messages arrived. It applies while the queue's is shorter.
// Snapshots encode the fields, which therefore never change.
type EarlierTTL struct {
	Upto uint64 // the last sequence; the first one follows the previous element's
	TTL  int64  // in ms; -1 if none
}

// EarlierTTLs is ascending by sequence. It is immutable.
type EarlierTTLs []EarlierTTL

// Mix folds the list into its queue's hash.
func (l EarlierTTLs) Mix(sum uint64) uint64 {
	for _, e := range l {
		sum = digest.Mix(digest.Mix(sum, e.Upto), uint64(e.TTL))
	}
	return sum
}

// EarlierTTLImage is one queue's list in a snapshot. Its fields never change.
type EarlierTTLImage struct {
	Queue uint64
	TTLs  EarlierTTLs
}

// EarlierTTLs returns the list for a hash or a snapshot.
func (q *Queue) EarlierTTLs() EarlierTTLs { return q.earlier }

// RestoreEarlierTTLs sets the list of a snapshot, and reports whether it is valid.
func (q *Queue) RestoreEarlierTTLs(l EarlierTTLs) bool {
	var last uint64
	for _, e := range l {
		if e.Upto <= last {
			return false
		}
		last = e.Upto
	}
	q.earlier = l
	return len(l) <= maxEarlierTTLs
}

// KeepLongerTTL must precede SetTTL with the same value. The queued messages then never get a
// shorter TTL than they arrived with.
func (q *Queue) KeepLongerTTL(ttl int64) {
	current := EarlierTTL{Upto: q.last, TTL: -1}
	if q.ttl.limited {
		current.TTL = q.ttl.ms
	}
	if current.TTL == ttl {
		return
	}
	var kept EarlierTTLs
	from := uint64(1)
	for _, e := range append(slices.Clip(q.earlier), current) {
		switch first, found := q.Next(from); {
		case !found || first > e.Upto:
		case len(kept) == maxEarlierTTLs:
			last := &kept[len(kept)-1]
			last.Upto, last.TTL = e.Upto, longerTTL(last.TTL, e.TTL)
		default:
			kept = append(kept, e)
		}
		from = e.Upto + 1
	}
	q.earlier = kept
}

func longerTTL(a, b int64) int64 {
	if a < 0 || b < 0 {
		return -1
	}
	return max(a, b)
}
