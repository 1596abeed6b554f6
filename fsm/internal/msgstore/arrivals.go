package msgstore

import (
	"encoding/binary"
	"slices"
	"sort"

	"github.com/warrenmq/warren/fsm/internal/base/digest"
)

// A queue without a TTL records approximate arrival times, in case a policy adds a TTL later.
// Messages that arrive within arrivalStep of each other form a step, which has a single time. When
// a queue has maxArrivals steps, an eighth of them are merged into their neighbours, which reduces
// the accuracy to about a twentieth of a message's age.
const (
	arrivalStep   = 1000 // accuracy of the arrival times, in ms
	maxArrivals   = 512  // most arrival records kept per queue, 16 bytes each
	finestDivisor = 64
)

// arrival is the approximate arrival time of a group of consecutive messages: those after the
// previous group, up to and including sequence. They arrived at time clock or slightly earlier, so
// a message is never considered older than it is.
type arrival struct {
	sequence uint64
	clock    int64
}

func (a arrival) digest() uint64 {
	return digest.Mix(digest.Mix(digest.SeedArrival, a.sequence), uint64(a.clock))
}

// Arrivals holds the approximate arrival times of the messages that do not store an exact one.
type Arrivals struct {
	past []arrival // earlier groups of messages, oldest first; never modified, because snapshots share them
	last arrival   // the newest group of messages, extended as messages arrive
	sum  uint64    // sum of the hashes of the elements of past
}

// recordArrival records the approximate arrival time of the next message.
func (q *Queue) recordArrival(now int64) {
	a, next := &q.arrivals, arrival{q.NextSequence(), now}
	n := len(a.past)
	switch {
	case q.count == 0 || a.last.sequence == 0:
		*a = Arrivals{last: next}
	case now == a.last.clock || n > 0 && now-a.past[n-1].clock <= arrivalStep:
		a.last = next
	default:
		a.step(next)
		first, _ := q.First()
		a.compact(first)
	}
}

// step moves the newest arrival record to a.past and makes next the newest.
func (a *Arrivals) step(next arrival) {
	a.past = append(a.past, a.last)
	a.sum += a.last.digest()
	a.last = next
}

// compact drops the arrival records of messages before sequence first, always keeping one record.
// If too many records remain, it merges adjacent ones.
func (a *Arrivals) compact(first uint64) {
	for len(a.past) > 1 && a.past[0].sequence < first {
		a.sum -= a.past[0].digest()
		a.past = a.past[1:]
	}
	if len(a.past) < maxArrivals {
		return
	}
	// The loop ends long before the divisor reaches 0; see TestArrivalsAreBounded.
	for divisor := int64(finestDivisor); len(a.past) > maxArrivals*7/8; divisor = divisor * 3 / 4 {
		a.past = a.merged(divisor)
	}
	a.past, a.sum = slices.Clip(a.past), 0
	for _, x := range a.past {
		a.sum += x.digest()
	}
}

// merged returns a copy of a.past in which adjacent arrival records are merged if the period that
// they cover together is at most 1/divisor of their age.
func (a *Arrivals) merged(divisor int64) (kept []arrival) {
	kept = append(kept, a.past[0])
	for i := 1; i < len(a.past); i++ {
		next := a.last.clock
		if i+1 < len(a.past) {
			next = a.past[i+1].clock
		}
		if next-kept[len(kept)-1].clock > (a.last.clock-next)/divisor {
			kept = append(kept, a.past[i])
		}
	}
	return kept
}

// timeOf returns the approximate arrival time of a message.
func (a *Arrivals) timeOf(sequence uint64) int64 {
	if i := sort.Search(len(a.past), func(i int) bool { return a.past[i].sequence >= sequence }); i < len(a.past) {
		return a.past[i].clock
	}
	return a.last.clock
}

// Encode returns the snapshot encoding of the arrival records. Each record's sequence number and
// time are written as varint differences from the previous record.
func (a *Arrivals) Encode() (b []byte) {
	if a.last == (arrival{}) {
		return nil
	}
	var before arrival
	for _, x := range append(slices.Clip(a.past), a.last) {
		b = binary.AppendUvarint(b, x.sequence-before.sequence)
		b = binary.AppendUvarint(b, uint64(x.clock-before.clock))
		before = x
	}
	return b
}

// decodeArrivals is the inverse of Encode. ok is false if b is malformed.
func decodeArrivals(b []byte) (a Arrivals, ok bool) {
	for next := (arrival{}); len(b) > 0; {
		sequence, n := binary.Uvarint(b)
		if n <= 0 {
			return a, false
		}
		clock, k := binary.Uvarint(b[n:])
		if k <= 0 {
			return a, false
		}
		next = arrival{next.sequence + sequence, next.clock + int64(clock)}
		if b = b[n+k:]; a.last == (arrival{}) {
			a.last = next
		} else {
			a.step(next)
		}
	}
	return a, true
}

// Arrivals returns an immutable copy of the queue's approximate arrival times, for a snapshot.
func (q *Queue) Arrivals() Arrivals { return q.arrivals }

// RestoreArrivals sets the arrival times from the output of Arrivals.Encode. It returns false if b
// is malformed.
func (q *Queue) RestoreArrivals(b []byte) (ok bool) {
	q.arrivals, ok = decodeArrivals(b)
	return ok
}
