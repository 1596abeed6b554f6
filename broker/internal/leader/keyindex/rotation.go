// Package keyindex lists the waiting messages of a queue by key, and lets the keys take turns. It
// has no lock, clock or goroutine. Times are measured from any fixed moment.
package keyindex

import (
	"maps"
	"math"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/internal/limit/fairshare"
)

// Limits apply to each key separately. A zero field sets no limit.
type Limits struct {
	Interval   time.Duration // between deliveries
	MaxUnacked int
}

// Rotation decides which message of a queue with a fair-key is next. Keys with a deliverable message
// take turns, one message each. Within a key, priorities and then sequences decide.
type Rotation struct {
	limits  Limits
	keys    map[ID]*key
	unacked map[uint64]*key // by sequence
	peak    int             // highest size of both maps since they were made
	bytes   int

	ready keyList // in the order of their turns
	// spaced holds the keys whose interval is running, also empty ones. All have the same interval,
	// so they end in this order, give or take what a Spacing saves.
	spaced  keyList
	blocked keyList // keys that have reached MaxUnacked and have waiting messages

	idle   int    // keys in spaced that have no messages
	packs  []pack // oldest first
	packed int    // keys in packs
}

// NewRotation returns an empty Rotation without limits.
func NewRotation() *Rotation { return &Rotation{keys: map[ID]*key{}, unacked: map[uint64]*key{}} }

// Bytes estimates the memory of the rotation.
func (r *Rotation) Bytes() int {
	return r.bytes + unackedBytes*len(r.unacked) + packedKeyBytes*r.packed
}

// Len returns the number of waiting messages.
func (r *Rotation) Len() int { return r.ready.messages + r.spaced.messages + r.blocked.messages }

// SetLimits changes the limits. Another interval starts afresh.
func (r *Rotation) SetLimits(limits Limits, now time.Duration) {
	if limits == r.limits {
		return
	}
	afresh := limits.Interval != r.limits.Interval
	r.limits = limits
	if afresh {
		r.packs, r.packed = nil, 0
	}
	for _, k := range r.keys {
		if afresh {
			k.spacing = fairshare.Spacing(now)
		}
		r.place(k, now)
	}
}

// Add adds a waiting message. A new key joins the end of the rotation.
func (r *Rotation) Add(id ID, text string, sequence uint64, priority uint8, now time.Duration) {
	k := r.keyOf(id, text, now)
	r.bytes += k.add(sequence, priority)
	if k.in != nil {
		k.in.messages++
	} else {
		r.place(k, now)
	}
}

// AddUnacked adds a message that was delivered before the rotation knew it.
func (r *Rotation) AddUnacked(id ID, text string, sequence uint64, now time.Duration) {
	if r.unacked[sequence] == nil {
		k := r.keyOf(id, text, now)
		r.unacked[sequence] = k
		k.unacked++
		r.place(k, now)
	}
}

func (r *Rotation) keyOf(id ID, text string, now time.Duration) *key {
	k := r.keys[id]
	if k == nil {
		k = &key{id: id, text: strings.Clone(text), spacing: fairshare.Spacing(max(now, r.packedUntil(id)))}
		r.keys[id], r.bytes = k, r.bytes+keyBytes+len(text)
	}
	r.setIdle(k, false)
	return k
}

// place moves a key to the list that matches its state, or forgets it.
func (r *Rotation) place(k *key, now time.Duration) {
	spaced := time.Duration(k.spacing) > now
	r.setIdle(k, spaced && k.waiting+k.unacked == 0)
	switch {
	case spaced:
		k.moveTo(&r.spaced)
	case k.waiting > 0 && r.limits.MaxUnacked > 0 && int(k.unacked) >= r.limits.MaxUnacked:
		k.moveTo(&r.blocked)
	case k.waiting > 0:
		k.moveTo(&r.ready)
	case k.unacked > 0:
		k.moveTo(nil)
	default:
		r.forget(k)
	}
}

func (r *Rotation) forget(k *key) {
	r.setIdle(k, false)
	k.moveTo(nil)
	r.peak = max(r.peak, len(r.keys)+len(r.unacked))
	delete(r.keys, k.id)
	r.bytes -= keyBytes + len(k.text)
}

// Advance ends the intervals that are over.
func (r *Rotation) Advance(now time.Duration) {
	r.dropPacks(now)
	for k := r.spaced.first; k != nil && time.Duration(k.spacing) <= now; k = r.spaced.first {
		r.place(k, now)
	}
	if r.peak = max(r.peak, len(r.keys)+len(r.unacked)); r.peak > 4*(len(r.keys)+len(r.unacked))+maxKeptEntries {
		// A map never shrinks, and neither does its clone.
		r.keys, r.unacked, r.peak = maps.Collect(maps.All(r.keys)), maps.Collect(maps.All(r.unacked)), 0
	}
}

// maxKeptEntries is the number of unused entries up to which the maps are not rebuilt.
const maxKeptEntries = 1024

// NextInterval returns when Advance can next make a waiting message deliverable, if it can.
func (r *Rotation) NextInterval() (at time.Duration, ok bool) {
	if r.spaced.messages == 0 {
		return 0, false
	}
	return time.Duration(r.spaced.first.spacing), true
}

// Next returns the message whose turn it is, or 0 if none is deliverable.
func (r *Rotation) Next() uint64 {
	if k := r.ready.first; k != nil {
		return k.levels[0].First()
	}
	return 0
}

// Skip removes the message that Next returns. Its key keeps the turn.
func (r *Rotation) Skip(now time.Duration) {
	k := r.ready.first
	r.shorten(k, 0, (*List).RemoveFirst)
	r.place(k, now)
}

// Deliver makes the message that Next returns unacknowledged, and ends its key's turn.
func (r *Rotation) Deliver(now time.Duration) {
	k := r.ready.first
	r.unacked[r.Next()] = k
	k.unacked++
	k.spacing.Take(r.limits.Interval, now)
	r.shorten(k, 0, (*List).RemoveFirst)
	k.moveTo(nil)
	r.place(k, now)
}

func (r *Rotation) shorten(k *key, level int, remove func(*List)) {
	before := k.waiting
	r.bytes += k.shorten(level, remove)
	k.in.messages -= int(before - k.waiting)
}

// Settle forgets an unacknowledged message. After a requeue, the caller adds it again.
func (r *Rotation) Settle(sequence uint64, now time.Duration) {
	if k := r.unacked[sequence]; k != nil {
		delete(r.unacked, sequence)
		k.unacked--
		r.place(k, now)
	}
}

// Prune calls prune with each list of waiting messages, to remove those that are gone.
func (r *Rotation) Prune(prune func(*List), now time.Duration) {
	for _, k := range r.keys {
		for i := len(k.levels) - 1; i >= 0; i-- {
			r.shorten(k, i, prune)
		}
		r.place(k, now)
	}
}

// Predict returns the next n deliveries, or those that the limits allow until lead has passed. With
// settling, it expects the unacknowledged messages to be settled soon. full reports that n keys are
// ready, so that a new one would not be among them.
func (r *Rotation) Predict(n int, settling bool, now, lead time.Duration) (next []uint64, full bool) {
	type part struct {
		*key
		count, allowed int
	}
	var parts []part
	for _, l := range [...]*keyList{&r.ready, &r.spaced, &r.blocked} {
		for k, visits := l.first, n; k != nil && len(parts) < n && visits > 0; k, visits = k.next, visits-1 {
			if allowed := r.allowed(k, settling, now, lead); allowed > 0 {
				parts = append(parts, part{key: k, allowed: allowed})
			}
		}
	}
	// Each round gives every active part one more message. The others move behind them.
	for left, active := n, len(parts); left > 0 && active > 0; {
		kept := 0
		for i := 0; i < active && left > 0; i, left = i+1, left-1 {
			parts[i].count++
			if parts[i].count < parts[i].allowed {
				parts[kept], parts[i] = parts[i], parts[kept]
				kept++
			}
		}
		active = kept
	}
	for _, p := range parts {
		next = p.appendNext(next, p.count)
	}
	return next, r.ready.keys >= n
}

// settledWindows is how many times a key is expected to use up its MaxUnacked in one prediction.
const settledWindows = 3

func (r *Rotation) allowed(k *key, settling bool, now, lead time.Duration) int {
	n := math.MaxInt32
	if limit := r.limits.MaxUnacked; limit > 0 && settling {
		n = settledWindows * min(limit, n/settledWindows)
	} else if limit > 0 {
		n = limit - int(k.unacked)
	}
	return min(n, int(k.waiting), k.spacing.Allowed(r.limits.Interval, now, lead))
}
