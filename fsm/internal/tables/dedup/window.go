package dedup

import (
	"crypto/sha256"
	"encoding/binary"

	"github.com/warrenmq/warren/fsm/internal/base/digest"
	"github.com/warrenmq/warren/fsm/internal/base/table"
	"github.com/warrenmq/warren/fsm/internal/rules/arguments"
)

// Key identifies a header value by 128 bits of a cryptographic hash. Two values have the same key
// exactly when a headers exchange would consider them equal.
type Key [2]uint64

// KeyOf returns a hash of the value of the message's deduplication header. ok is false if the
// header is missing or void.
func KeyOf(properties []byte, header string) (k Key, ok bool) {
	tag, value, ok := table.Header(properties, header)
	if !ok || tag == 'V' {
		return k, false
	}
	var short [128]byte
	sum := sha256.Sum256(table.AppendCanonical(short[:0], tag, value))
	return Key{binary.BigEndian.Uint64(sum[:]), binary.BigEndian.Uint64(sum[8:])}, true
}

// blockSize is the number of values in one block of a deduplication window. It is small because
// each of very many queues may have a window with a few values.
const blockSize = 32

// Window holds the deduplication header values that an exchange or a queue has seen, in arrival
// order. A duplicate does not refresh the position of its value.
type Window struct {
	owner      Owner
	rules      arguments.Deduplication
	duplicates uint64 // number of messages dropped as duplicates
	first      uint64 // position of the oldest value
	next       uint64 // position of the next value; never decreases

	// Derived fields.
	scope      *scope              // of the owner's vhost
	blocks     []*[blockSize]entry // the values, from the oldest one's block on; shared with snapshots
	positions  map[Key]uint64      // latest position of each value
	sum        uint64              // sum of the values' digests
	inByExpiry int                 // position in Table.byExpiry, or 0
	inBySize   int                 // position in Table.bySize, or 0
}

// entry is the hash of a header value and the time at which it was seen, in Unix ms. In a cache, at
// is the time at which the value expires. In a window that tracks a queue, it is the sequence of
// the value's message.
type entry struct {
	key Key
	at  int64
}

// Duplicates returns the number of messages that w dropped as duplicates, or 0 if w is nil.
func (w *Window) Duplicates() uint64 {
	if w == nil {
		return 0
	}
	return w.duplicates
}

// Len returns the number of values, including expired ones that have not been evicted yet.
func (w *Window) Len() uint64 { return w.next - w.first }

func (w *Window) at(position uint64) *entry {
	return &w.blocks[position/blockSize-w.first/blockSize][position%blockSize]
}

// isExpired reports whether the value at position is outside the window's size or time limit.
// Expired values are evicted lazily.
func (w *Window) isExpired(position uint64, clock int64) bool {
	switch {
	case position < w.first:
		return true
	case w.TracksQueue():
		expired, live := w.owner.Messages.IsExpired(uint64(w.at(position).at), clock)
		return expired || !live
	}
	return position+w.rules.Size < w.next || w.hasExpiry() && w.expiry(position) <= clock
}

// expiry returns the time, in Unix ms, at which the value at position expires.
func (w *Window) expiry(position uint64) int64 {
	if w.rules.Cache {
		return w.at(position).at
	}
	return w.at(position).at + w.rules.Window
}

// nextExpiry returns the time, in Unix ms, at which the oldest value expires. The window must not
// be empty.
func (w *Window) nextExpiry() int64 { return w.expiry(w.first) }

// digest hashes the window's counters, but not its values. It is 0 until the first value is added.
func (w *Window) digest() uint64 {
	if w.next == 0 {
		return 0
	}
	return digest.Mix(digest.Mix(digest.Mix(digest.SeedWindow, w.owner.Number), w.duplicates), w.next)
}

func (w *Window) digestAt(position uint64) uint64 {
	r := w.at(position)
	return digest.Mix(digest.Mix(digest.Mix(digest.Mix(digest.Mix(digest.SeedDedupEntry, w.owner.Number), position), r.key[0]),
		r.key[1]), uint64(r.at))
}

// hasExpiry reports whether the window has values that expire, and is therefore in Table.byExpiry.
func (w *Window) hasExpiry() bool { return w.rules.Window > 0 && w.Len() > 0 }

func (w *Window) put(r entry) {
	if w.next%blockSize == 0 || len(w.blocks) == 0 {
		w.blocks = append(w.blocks, new([blockSize]entry))
	}
	w.next++
	*w.at(w.next - 1) = r
	w.positions[r.key] = w.next - 1
}

// Has reports whether w has already seen a message with these properties. w may be nil.
func (w *Window) Has(properties []byte, now int64) bool {
	if w == nil {
		return false
	}
	k, ok := KeyOf(properties, w.rules.Header)
	return ok && w.hasKey(k, now)
}

func (w *Window) hasKey(k Key, now int64) bool {
	at, ok := w.positions[k]
	return ok && !w.isExpired(at, now)
}

// TracksQueue reports whether w remembers values only while their messages are queued. w may be
// nil.
func (w *Window) TracksQueue() bool { return w != nil && w.rules.WhileQueued }

// IsCache reports whether w belongs to an x-message-deduplication exchange.
func (w *Window) IsCache() bool { return w.rules.Cache }
