package dedup

import (
	"fmt"
	"maps"

	"github.com/warrenmq/warren/fsm/internal/base/heap"
	"github.com/warrenmq/warren/fsm/internal/msgstore"
	"github.com/warrenmq/warren/fsm/internal/rules/arguments"
	"github.com/warrenmq/warren/fsm/internal/tables/annotation"
)

// Limits of header-based deduplication.
const (
	// maxValues limits the values in all deduplication windows together, at about 60 bytes of memory
	// each. Above the limit, the largest window evicts its oldest values.
	maxValues = 4 << 20
	// evictBatch is the number of values evicted at once above the limit, and the maximum number that
	// one log entry expires.
	evictBatch = 1000
)

// Table holds the windows of all exchanges and queues.
type Table struct {
	Limit uint64 // maxValues, unless a test lowers it

	windows  map[uint64]*Window // by the number of their owner
	scopes   map[uint64]*scope  // by vhost
	byExpiry heap.Heap[byExpiry]
	bySize   heap.Heap[bySize] // empty far below Limit, so that publishes do not pay for it
	values   uint64
	sum      uint64
}

// scope holds the windows of one vhost. It exists only while there are any.
type scope struct {
	windows map[uint64]*Window
	values  uint64
}

// Owner is the exchange or the queue that a window belongs to.
type Owner struct {
	Vhost, Number uint64
	Messages      *msgstore.Queue       // nil for an exchange
	Protected     *annotation.Protected // of the vhost; it counts the window's header
}

// NewTable returns an empty table.
func NewTable() Table {
	return Table{Limit: maxValues, windows: map[uint64]*Window{}, scopes: map[uint64]*scope{}}
}

// Sum returns the table's part of the state hash.
func (t *Table) Sum() uint64 { return t.sum }

// Len returns the number of windows.
func (t *Table) Len() int { return len(t.windows) }

// Values returns the number of values in all windows.
func (t *Table) Values() uint64 { return t.values }

// VhostValues is Values for one vhost.
func (t *Table) VhostValues(vhost uint64) uint64 {
	if v := t.scopes[vhost]; v != nil {
		return v.values
	}
	return 0
}

func (t *Table) insert(o Owner, rules arguments.Deduplication) *Window {
	if rules.Header == "" {
		return nil
	}
	if t.scopes[o.Vhost] == nil {
		t.scopes[o.Vhost] = &scope{windows: map[uint64]*Window{}}
	}
	w := &Window{owner: o, scope: t.scopes[o.Vhost], rules: rules, positions: map[Key]uint64{}}
	t.windows[o.Number], w.scope.windows[o.Number] = w, w
	o.Protected.Count(rules.Header, 1)
	return w
}

// Configure applies new rules and returns the resulting window. A different header or mode starts
// an empty window. Otherwise the recorded values are kept and the new limits apply to them. A nil
// window stands for no deduplication.
func (t *Table) Configure(w *Window, o Owner, rules arguments.Deduplication) *Window {
	if w == nil || w.rules.Header != rules.Header || w.rules.WhileQueued != rules.WhileQueued {
		t.Remove(w)
		return t.insert(o, rules)
	}
	if w.hasExpiry() {
		t.byExpiry.Remove(w.inByExpiry)
	}
	if w.rules = rules; w.hasExpiry() {
		t.byExpiry.Push(byExpiry{w})
	}
	return w
}

// Remove discards a window and all its values. w may be nil.
func (t *Table) Remove(w *Window) {
	if w == nil {
		return
	}
	delete(t.windows, w.owner.Number)
	delete(w.scope.windows, w.owner.Number)
	if len(w.scope.windows) == 0 {
		delete(t.scopes, w.owner.Vhost)
	}
	w.owner.Protected.Count(w.rules.Header, -1)
	if w.hasExpiry() {
		t.byExpiry.Remove(w.inByExpiry)
	}
	t.values -= w.Len()
	w.scope.values -= w.Len()
	t.sum -= w.digest() + w.sum
	t.resized(w, 0)
}

// CountDuplicate records that w has dropped a message.
func (t *Table) CountDuplicate(w *Window) {
	t.sum -= w.digest()
	w.duplicates++
	t.sum += w.digest()
}

// RecordSeen adds the message's deduplication value to w. The caller must call EnforceLimits
// afterwards. A window that tracks a queue is filled by RecordQueued instead.
func (t *Table) RecordSeen(w *Window, properties []byte, now int64) {
	if w == nil || w.TracksQueue() {
		return
	}
	k, ok := KeyOf(properties, w.rules.Header)
	if !ok {
		return
	}
	seen := entry{k, now}
	if w.rules.Cache {
		seen.at += w.rules.CacheTTL(properties)
	}
	t.add(w, seen)
	for range 2 { // evict more than was added, so that an oversized window shrinks
		if w.first == w.next || !w.isExpired(w.first, now) {
			break
		}
		t.dropOldest(w)
	}
}

// RecordQueued adds the value of the newest message of the queue that w tracks. A duplicate that
// bypassed the check is not recorded. The caller must call EnforceLimits afterwards.
func (t *Table) RecordQueued(w *Window, properties []byte, now int64) {
	k, ok := KeyOf(properties, w.rules.Header)
	if !ok || w.hasKey(k, now) {
		return
	}
	t.add(w, entry{k, int64(w.owner.Messages.Last())})
	t.prune(w, 4, now) // evict more than was added, so that an oversized window shrinks
}

// add appends a value to w and updates the state hash.
func (t *Table) add(w *Window, r entry) {
	t.sum -= w.digest()
	w.put(r)
	added := w.digestAt(w.next - 1)
	w.sum += added
	t.sum += w.digest() + added
	t.values++
	w.scope.values++
	t.resized(w, w.Len())
	if w.Len() == 1 && w.hasExpiry() {
		t.byExpiry.Push(byExpiry{w})
	}
}

// Verify recomputes the derived fields, for tests.
func (t *Table) Verify() error {
	values, total, expiring := t.values, t.sum, len(t.byExpiry)
	for _, w := range t.windows {
		sum, last := uint64(0), map[Key]uint64{}
		for at := w.first; at < w.next; at++ {
			sum, last[w.at(at).key] = sum+w.digestAt(at), at
		}
		if sum != w.sum || !maps.Equal(last, w.positions) || t.scopes[w.owner.Vhost].windows[w.owner.Number] != w ||
			w.hasExpiry() && t.byExpiry[w.inByExpiry-1].Window != w {
			return fmt.Errorf("window %d is inconsistent: %+v", w.owner.Number, *w)
		}
		if w.hasExpiry() {
			expiring--
		}
		values, total = values-w.Len(), total-sum-w.digest()
	}
	if values != 0 || total != 0 || expiring != 0 {
		return fmt.Errorf("the totals are off by %d values, %d expiring windows and the hash %x", values, expiring, total)
	}
	return nil
}
