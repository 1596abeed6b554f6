package fsm

import (
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/warrenmq/warren/fsm/internal/base/digest"
	"github.com/warrenmq/warren/fsm/internal/msgstore"
	"github.com/warrenmq/warren/fsm/internal/rules/arguments"
)

// dedupBlockSize is the number of values in one block of a deduplication window.
// It is small because each of very many queues may have a window with a few values.
const dedupBlockSize = 32

// dedupWindow holds the deduplication header values that an exchange or a queue has seen, in
// arrival order. A duplicate does not refresh the position of its value.
type dedupWindow struct {
	number     uint64 // number of the owning exchange or queue
	rules      arguments.Deduplication
	duplicates uint64 // number of messages dropped as duplicates
	first      uint64 // position of the oldest value
	next       uint64 // position of the next value; never decreases

	// Derived fields.
	queue      *msgstore.Queue               // nil for an exchange
	usage      *vhostUsage                   // of the owner's vhost
	blocks     []*[dedupBlockSize]dedupEntry // the values, from the oldest one's block on; shared with snapshots
	positions  map[valueKey]uint64           // latest position of each value
	sum        uint64                        // sum of the values' digests
	inByExpiry int                           // position in state.expiringWindows, or 0
	inBySize   int                           // position in state.windowsBySize, or 0
}

// dedupEntry is the hash of a header value and the time at which it was seen, in Unix ms. In a
// cache, at is the time at which the value expires. In a window that tracks a queue, it is the
// sequence of the value's message.
type dedupEntry struct {
	key valueKey
	at  int64
}

// duplicateCount returns the number of messages that w dropped as duplicates, or 0 if w is nil.
func (w *dedupWindow) duplicateCount() uint64 {
	if w == nil {
		return 0
	}
	return w.duplicates
}

func (w *dedupWindow) count() uint64 { return w.next - w.first }

func (w *dedupWindow) at(position uint64) *dedupEntry {
	return &w.blocks[position/dedupBlockSize-w.first/dedupBlockSize][position%dedupBlockSize]
}

// isExpired reports whether the value at position is outside the window's size or time limit.
// Expired values are evicted lazily.
func (w *dedupWindow) isExpired(position uint64, clock int64) bool {
	switch {
	case position < w.first:
		return true
	case w.tracksQueue():
		expired, live := w.queue.IsExpired(uint64(w.at(position).at), clock)
		return expired || !live
	}
	return position+w.rules.Size < w.next || w.hasExpiry() && w.expiry(position) <= clock
}

// expiry returns the time, in Unix ms, at which the value at position expires.
func (w *dedupWindow) expiry(position uint64) int64 {
	if w.rules.Cache {
		return w.at(position).at
	}
	return w.at(position).at + w.rules.Window
}

// nextExpiry returns the time, in Unix ms, at which the oldest value expires. The window must not
// be empty.
func (w *dedupWindow) nextExpiry() int64 { return w.expiry(w.first) }

// digest hashes the window's counters, but not its values. It is 0 until the first value is added.
func (w *dedupWindow) digest() uint64 {
	if w.next == 0 {
		return 0
	}
	return digest.Mix(digest.Mix(digest.Mix(digest.SeedWindow, w.number), w.duplicates), w.next)
}

func (w *dedupWindow) digestAt(position uint64) uint64 {
	r := w.at(position)
	return digest.Mix(digest.Mix(digest.Mix(digest.Mix(digest.Mix(digest.SeedDedupEntry, w.number), position), r.key[0]),
		r.key[1]), uint64(r.at))
}

// insertWindow creates the deduplication window of an exchange or a queue. It returns nil if the
// rules disable deduplication.
func (s *state) insertWindow(v *vhost, number uint64, rules arguments.Deduplication, queue *msgstore.Queue) *dedupWindow {
	if rules.Header == "" {
		return nil
	}
	w := &dedupWindow{number: number, usage: &v.usage, rules: rules, queue: queue, positions: map[valueKey]uint64{}}
	s.windows[number], v.usage.windows[number] = w, w
	v.usage.headers.Count(rules.Header, 1)
	return w
}

// changeWindow applies new rules and returns the resulting window. A different header or mode
// starts an empty window. Otherwise the recorded values are kept and the new limits apply to them.
func (s *state) changeWindow(v *vhost, number uint64, w *dedupWindow, rules arguments.Deduplication, queue *msgstore.Queue) *dedupWindow {
	if w == nil || w.rules.Header != rules.Header || w.rules.WhileQueued != rules.WhileQueued {
		s.removeWindow(w)
		return s.insertWindow(v, number, rules, queue)
	}
	if w.hasExpiry() {
		s.expiringWindows.Remove(w.inByExpiry)
	}
	if w.rules = rules; w.hasExpiry() {
		s.expiringWindows.Push(byExpiry{w})
	}
	return w
}

// removeWindow discards a window and all its values. w may be nil.
func (s *state) removeWindow(w *dedupWindow) {
	if w == nil {
		return
	}
	delete(s.windows, w.number)
	delete(w.usage.windows, w.number)
	w.usage.headers.Count(w.rules.Header, -1)
	if w.hasExpiry() {
		s.expiringWindows.Remove(w.inByExpiry)
	}
	s.dedupEntries -= w.count()
	w.usage.dedupEntries -= w.count()
	s.sum -= w.digest() + w.sum
	s.windowResized(w, 0)
}

// hasExpiry reports whether the window has values that expire, and is therefore in
// state.expiringWindows.
func (w *dedupWindow) hasExpiry() bool { return w.rules.Window > 0 && w.count() > 0 }

// addDedupEntry appends a value to w and updates the state hash.
func (s *state) addDedupEntry(w *dedupWindow, r dedupEntry) {
	s.sum -= w.digest()
	w.put(r)
	added := w.digestAt(w.next - 1)
	w.sum += added
	s.sum += w.digest() + added
	s.dedupEntries++
	w.usage.dedupEntries++
	s.windowResized(w, w.count())
	if w.count() == 1 && w.hasExpiry() {
		s.expiringWindows.Push(byExpiry{w})
	}
}

func (w *dedupWindow) put(r dedupEntry) {
	if w.next%dedupBlockSize == 0 || len(w.blocks) == 0 {
		w.blocks = append(w.blocks, new([dedupBlockSize]dedupEntry))
	}
	w.next++
	*w.at(w.next - 1) = r
	w.positions[r.key] = w.next - 1
}

// dropOldestDedupEntry evicts the oldest value of w, which must not be empty.
func (s *state) dropOldestDedupEntry(w *dedupWindow) {
	gone := w.digestAt(w.first)
	w.sum -= gone
	s.sum -= gone
	s.dedupEntries--
	w.usage.dedupEntries--
	if key := w.at(w.first).key; w.positions[key] == w.first {
		delete(w.positions, key)
	}
	hadExpiry := w.hasExpiry()
	w.first++
	s.windowResized(w, w.count())
	if w.first%dedupBlockSize == 0 {
		w.blocks[0] = nil
		w.blocks = w.blocks[1:]
	}
	switch {
	case !hadExpiry:
	case w.count() == 0:
		s.expiringWindows.Remove(w.inByExpiry)
	default:
		s.expiringWindows.Fix(w.inByExpiry)
	}
	if w.count() == 0 {
		w.positions = map[valueKey]uint64{} // Go maps do not release memory when emptied
	}
}

// clearWindow evicts all values of w in constant time. The values must not have expiry times.
func (s *state) clearWindow(w *dedupWindow) {
	s.dedupEntries -= w.count()
	w.usage.dedupEntries -= w.count()
	s.sum -= w.sum
	w.blocks = slices.Delete(w.blocks, 0, int(w.next/dedupBlockSize-w.first/dedupBlockSize))
	w.first, w.sum, w.positions = w.next, 0, map[valueKey]uint64{}
	s.windowResized(w, 0)
}

// byExpiry orders windows by the time at which their oldest value expires.
type byExpiry struct{ *dedupWindow }

func (a byExpiry) Before(b byExpiry) bool {
	return cmp.Or(cmp.Compare(a.nextExpiry(), b.nextExpiry()), cmp.Compare(a.number, b.number)) < 0
}

func (a byExpiry) SetPosition(position int) { a.inByExpiry = position }

// windowView is a point-in-time view of a window. It can be read without a lock because the values
// it covers are never overwritten.
type windowView struct {
	number, duplicates, first, next uint64
	blocks                          []*[dedupBlockSize]dedupEntry
}

func (w *dedupWindow) view() windowView {
	return windowView{w.number, w.duplicates, w.first, w.next, slices.Clone(w.blocks)}
}

// windowImage is a deduplication window as encoded in a snapshot.
type windowImage struct {
	//lint:ignore U1000 msgpack reads its tag
	_msgpack struct{} `msgpack:",as_array"`

	Number     uint64
	Duplicates uint64
	First      uint64
	Values     []byte // per value: the 16-byte key, then a varint of the ms since the previous value
}

func (v *windowView) image() windowImage {
	i := windowImage{Number: v.number, Duplicates: v.duplicates, First: v.first, Values: make([]byte, 0, 18*(v.next-v.first))}
	before := int64(0)
	for at := v.first; at < v.next; at++ {
		r := &v.blocks[at/dedupBlockSize-v.first/dedupBlockSize][at%dedupBlockSize]
		i.Values = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(i.Values, r.key[0]), r.key[1])
		i.Values = binary.AppendVarint(i.Values, r.at-before)
		before = r.at
	}
	return i
}

// restoreWindow fills a window from its image. It returns false if the image is invalid.
func (s *state) restoreWindow(i *windowImage) bool {
	w := s.windows[i.Number]
	if w == nil {
		return false
	}
	s.sum -= w.digest()
	w.first, w.next, w.duplicates = i.First, i.First, i.Duplicates
	s.sum += w.digest()
	at := int64(0)
	for b := i.Values; len(b) > 0; {
		if len(b) < 17 {
			return false
		}
		key := valueKey{binary.BigEndian.Uint64(b), binary.BigEndian.Uint64(b[8:])}
		later, n := binary.Varint(b[16:])
		if n <= 0 {
			return false
		}
		at, b = at+later, b[16+n:]
		s.addDedupEntry(w, dedupEntry{key, at})
	}
	return true
}

// has reports whether w has already seen a message with these properties. Unlike checkDuplicate, it
// does not count the duplicate.
func (w *dedupWindow) has(properties []byte, now int64) bool {
	if w == nil {
		return false
	}
	k, ok := keyOf(properties, w.rules.Header)
	return ok && w.hasKey(k, now)
}

func (w *dedupWindow) hasKey(k valueKey, now int64) bool {
	at, ok := w.positions[k]
	return ok && !w.isExpired(at, now)
}
