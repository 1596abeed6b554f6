package fsm

import (
	"crypto/sha256"
	"encoding/binary"

	"github.com/warrenmq/warren/fsm/internal/base/table"
)

// Limits of header-based deduplication.
const (
	// maxDedupEntries limits the values in all deduplication windows together, at about 60 bytes of
	// memory each. Above the limit, the largest window evicts its oldest values.
	maxDedupEntries = 4 << 20
	// dedupEvictBatch is the number of values evicted at once above the limit, and the maximum
	// number that one log entry expires.
	dedupEvictBatch = 1000
)

// valueKey identifies a header value by 128 bits of a cryptographic hash. Two values have the same
// key exactly when a headers exchange would consider them equal.
type valueKey [2]uint64

// keyOf returns a hash of the value of the message's deduplication header. ok is false if the
// header is missing or void.
func keyOf(properties []byte, header string) (k valueKey, ok bool) {
	tag, value, ok := table.Header(properties, header)
	if !ok || tag == 'V' {
		return k, false
	}
	var short [128]byte
	sum := sha256.Sum256(table.AppendCanonical(short[:0], tag, value))
	return valueKey{binary.BigEndian.Uint64(sum[:]), binary.BigEndian.Uint64(sum[8:])}, true
}

// checkDuplicate reports whether w has already seen a message with these properties, and counts the
// duplicate if so. A nil window reports no duplicates.
func (s *state) checkDuplicate(w *dedupWindow, properties []byte) bool {
	if !w.has(properties, s.clock) {
		return false
	}
	s.countDuplicate(w)
	return true
}

func (s *state) countDuplicate(w *dedupWindow) {
	s.counters.deduplicated++
	s.sum -= w.digest()
	w.duplicates++
	s.sum += w.digest()
}

// recordSeen adds the message's deduplication value to w. The caller must call enforceDedupLimit
// afterwards. A window that tracks a queue is filled by recordQueued instead.
func (s *state) recordSeen(w *dedupWindow, properties []byte) {
	if w == nil || w.tracksQueue() {
		return
	}
	k, ok := keyOf(properties, w.rules.Header)
	if !ok {
		return
	}
	entry := dedupEntry{k, s.clock}
	if w.rules.Cache {
		entry.at += w.rules.CacheTTL(properties)
	}
	s.addDedupEntry(w, entry)
	for range 2 { // evict more than was added, so that an oversized window shrinks
		if w.first == w.next || !w.isExpired(w.first, s.clock) {
			break
		}
		s.dropOldestDedupEntry(w)
	}
}

// enforceDedupLimit evicts values from the largest deduplication window until all windows together
// are within the limit. It must run only after all destination queues have recorded a message.
// Before that, which window is largest depends on the routing order, which differs between nodes.
// v is the vhost of the message.
func (s *state) enforceDedupLimit(v *vhost) {
	s.enforceVhostDedupLimit(v)
	for s.dedupEntries > s.dedupLimit {
		largest := s.largestWindow()
		for range min(largest.count(), dedupEvictBatch) {
			s.dropOldestDedupEntry(largest)
		}
	}
}

// filterDuplicates returns the queues that have not seen the message, and records it in those that
// will accept it. refused is true if any of them is full.
func (s *state) filterDuplicates(queues []*queue, properties []byte, body uint64) (fresh []*queue, refused bool) {
	fresh = queues[:0] // filter in place; queues is the router's scratch slice
	for _, q := range queues {
		if s.checkDuplicate(q.window, properties) {
			continue
		}
		fresh = append(fresh, q)
		if s.entry.capacityChecked || q.hasCapacity(1, body) {
			s.recordSeen(q.window, properties)
		} else {
			refused = true
		}
	}
	return fresh, refused
}

// expireDedupEntries evicts a batch of expired deduplication values, so that idle exchanges and
// queues release their memory too.
func (s *state) expireDedupEntries() {
	for range dedupEvictBatch {
		if len(s.expiringWindows) == 0 || s.expiringWindows[0].nextExpiry() > s.clock {
			return
		}
		s.dropOldestDedupEntry(s.expiringWindows[0].dedupWindow)
	}
}
