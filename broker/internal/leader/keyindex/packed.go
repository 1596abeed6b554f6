package keyindex

import (
	"slices"
	"time"
)

const (
	packedKeyBytes = 8
	// minPacked is the least number of keys that Pack takes at once.
	minPacked = 16
	// packGrowth bounds the number of packs that a new key is looked up in: each has at least this
	// fraction of the keys that were packed before.
	packGrowth = 128
)

// pack remembers idle keys, which have no messages but a running interval, by half of their IDs. All
// count as spaced until the last of their intervals ends, so a delivery can be late but never early.
type pack struct {
	until time.Duration
	ids   []uint64 // ascending
}

// Pack frees most of the memory of the idle keys, if there are enough of them to pay for the work.
// Call it when the rotation may not grow.
func (r *Rotation) Pack() {
	if r.idle < max(minPacked, r.packed/packGrowth, r.spaced.keys/8) {
		return
	}
	p := pack{ids: make([]uint64, 0, r.idle)}
	for k := r.spaced.first; k != nil; {
		next := k.next
		if k.idle {
			p.until, p.ids = max(p.until, time.Duration(k.spacing)), append(p.ids, k.id[0])
			r.forget(k)
		}
		k = next
	}
	slices.Sort(p.ids)
	r.packs, r.packed = append(r.packs, p), r.packed+len(p.ids)
}

// packedUntil returns when the interval of a packed key ends, or 0 for any other key.
func (r *Rotation) packedUntil(id ID) time.Duration {
	for _, p := range slices.Backward(r.packs) {
		if _, found := slices.BinarySearch(p.ids, id[0]); found {
			return p.until
		}
	}
	return 0
}

// dropPacks forgets the packs whose intervals are over.
func (r *Rotation) dropPacks(now time.Duration) {
	for len(r.packs) > 0 && r.packs[0].until <= now {
		r.packed -= len(r.packs[0].ids)
		r.packs = slices.Delete(r.packs, 0, 1)
	}
}

func (r *Rotation) setIdle(k *key, idle bool) {
	if k.idle {
		r.idle--
	}
	if idle {
		r.idle++
	}
	k.idle = idle
}
