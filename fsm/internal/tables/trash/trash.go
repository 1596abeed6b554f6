// Package trash lists the removed messages that can still be restored. The messages themselves stay in
// the index and the files of the queues that they have left, as a msgstore.Batch.
package trash

import (
	"cmp"
	"slices"

	"github.com/warrenmq/warren/fsm/internal/base/digest"
	"github.com/warrenmq/warren/fsm/internal/base/feature"
	"github.com/warrenmq/warren/fsm/internal/msgstore"
	"github.com/warrenmq/warren/fsm/internal/rules/removal"
)

// Limits of the trash. Times are in ms.
const (
	// MaxEntries bounds the entries of requested removals and, apart from them, all others. Below
	// feature.FullTrash, it bounds both together.
	MaxEntries     = 1000
	DefaultTime    = 24 * 60 * 60 * 1000
	joinPeriod     = 60 * 60 * 1000 // see Table.Add
	maxJoinedParts = 1000           // an entry with that many parts is joined by no later command
	maxEmptied     = 100            // see Table.emptied
)

// Origin is the queue, exchange or MQTT session that an entry's messages have left, and why.
type Origin struct {
	Vhost     uint64
	Queue     uint64 // 0 for an exchange or a session
	Name      string
	Arguments []byte // of a queue
	Reason    removal.Reason
}

type originKey struct {
	vhost, queue uint64
	name         string
	reason       removal.Reason
}

func (o *Origin) key() originKey { return originKey{o.Vhost, o.Queue, o.Name, o.Reason} }

// Header is an entry without its messages. It is stored in snapshots.
type Header struct {
	ID uint64
	Origin
	Started, Changed   int64  // on the cluster clock
	Received, Restored uint64 // messages
}

// Entry holds the messages of one purge or deletion, or those that left one origin for one reason within
// an hour. Only the table may change it.
type Entry struct {
	Header
	Parts []*Part // in the order in which they are restored; a part stays when it becomes empty
	Sizes msgstore.Sizes
}

// Part holds the messages from the origin itself, or from one of its hidden queues.
type Part struct {
	Queue     uint64
	Scheduled bool   // the messages have due times
	Last      uint64 // no message has a higher sequence
	Messages  msgstore.Batch
}

// Table is the trash of a cluster. Its zero value is empty.
type Table struct {
	// Release is called for each part of an entry that has ended, after its messages are removed.
	Release func(queue uint64)

	entries []*Entry // ascending by ID
	// emptied holds the last entries that were emptied message by message, so that a client which has
	// lost an answer can tell a finished restore from a deletion. They have no parts.
	emptied []*Entry
	times   map[uint64]int64 // by vhost, unless it is DefaultTime
	lastID  uint64

	closedID uint64               // the entries with higher IDs are from the current command
	newest   map[originKey]*Entry // derived; may lack an entry that nothing can join any more
	sizes    msgstore.Sizes
	byReason [removal.Selected + 1]uint64 // messages
	sum      uint64
}

func (h *Header) digest() uint64 {
	x := digest.Mix(digest.Mix(digest.Mix(digest.SeedTrash, h.ID), h.Vhost), h.Queue)
	x = digest.Mix(digest.Bytes(digest.String(x, h.Name), h.Arguments), uint64(h.Reason))
	return digest.Mix(digest.Mix(digest.Mix(digest.Mix(x, uint64(h.Started)), uint64(h.Changed)), h.Received), h.Restored)
}

// partDigest hashes a part whose batch has the given digest. The batch's share is a separate term, so
// that Image.MessagesSum can supply it.
func partDigest(entry uint64, p *Part, batch uint64) uint64 {
	x := digest.Mix(digest.Bools(digest.Mix(digest.Mix(digest.SeedTrash, entry), p.Queue), p.Scheduled), p.Last)
	return x + (digest.Mix(x, 1)|1)*batch
}

// Sum returns the table's part of the state hash, which is 0 until the trash is used.
func (t *Table) Sum() uint64 {
	if t.lastID == 0 {
		return t.sum
	}
	return t.sum + digest.Mix(digest.SeedTrash, t.lastID)
}

// Sizes returns the total of all entries.
func (t *Table) Sizes() msgstore.Sizes { return t.sizes }

// ByReason returns the number of messages for each restorable reason, in the order of the reasons.
func (t *Table) ByReason() []uint64 { return slices.Clone(t.byReason[removal.Purged:]) }

// Entries returns the entries in ascending order of ID. The result is valid until the table changes.
func (t *Table) Entries() []*Entry { return t.entries }

func (t *Table) search(id uint64) (int, bool) {
	return slices.BinarySearchFunc(t.entries, id, func(e *Entry, id uint64) int { return cmp.Compare(e.ID, id) })
}

// Find returns an entry that has messages, or nil.
func (t *Table) Find(id uint64) *Entry {
	if at, ok := t.search(id); ok {
		return t.entries[at]
	}
	return nil
}

// FindEmptied returns an entry whose last message has recently been restored or removed, or nil.
func (t *Table) FindEmptied(id uint64) *Entry {
	if at := slices.IndexFunc(t.emptied, func(e *Entry) bool { return e.ID == id }); at >= 0 {
		return t.emptied[at]
	}
	return nil
}

// Time returns how long the entries of a vhost last after their last change. 0 means that it has no trash.
func (t *Table) Time(vhost uint64) int64 {
	if ms, ok := t.times[vhost]; ok {
		return ms
	}
	return DefaultTime
}

// SetTime sets the Time of a vhost.
func (t *Table) SetTime(vhost uint64, ms int64) {
	t.sum += timeDigest(vhost, ms) - timeDigest(vhost, t.Time(vhost))
	delete(t.times, vhost)
	if ms == DefaultTime {
		return
	}
	if t.times == nil {
		t.times = map[uint64]int64{}
	}
	t.times[vhost] = ms
}

func timeDigest(vhost uint64, ms int64) uint64 {
	if ms == DefaultTime {
		return 0
	}
	return digest.Mix(digest.Mix(digest.SeedTrash+1, vhost), uint64(ms))
}

// End returns when an entry ends, on the cluster clock.
func (t *Table) End(e *Entry) int64 { return e.Changed + t.Time(e.Vhost) }

// Add calls fill, which must add at least one message of the queue from.Queue to the batch. All calls
// for one origin up to Close make one entry. Messages whose reason recurs also join an entry that has
// started within the last hour. known says that the queue has a part in some entry, and created that it
// got a new one.
func (t *Table) Add(o Origin, from Part, known bool, now int64, fill func(*msgstore.Batch)) (created bool) {
	e := t.entryFor(&o, now)
	at := -1
	if known {
		at = slices.IndexFunc(e.Parts, func(p *Part) bool { return p.Queue == from.Queue })
	}
	if created = at < 0; created {
		at, e.Parts = len(e.Parts), append(e.Parts, new(from))
		t.sum += partDigest(e.ID, e.Parts[at], 0)
	}
	p := e.Parts[at]
	t.change(e, p, func() {
		before := p.Messages.Sizes().Count
		fill(&p.Messages)
		e.Received += p.Messages.Sizes().Count - before
		e.Changed, p.Last = now, from.Last
	})
	return created
}

// HasDeletion reports whether a queue has an entry for its deletion, which Add then continues.
func (t *Table) HasDeletion(o Origin) bool {
	o.Reason = removal.Deleted
	return t.newest[o.key()] != nil
}

func (t *Table) entryFor(o *Origin, now int64) *Entry {
	if e := t.newest[o.key()]; e != nil && (e.ID > t.closedID || o.Reason == removal.Deleted ||
		o.Reason.Recurs() && e.Started > now-joinPeriod && len(e.Parts) < maxJoinedParts) {
		return e
	}
	t.lastID++
	e := &Entry{Header: Header{ID: t.lastID, Origin: *o, Started: now}}
	t.insert(e)
	return e
}

func (t *Table) insert(e *Entry) {
	if t.newest == nil {
		t.newest = map[originKey]*Entry{}
	}
	t.entries, t.newest[e.key()] = append(t.entries, e), e
	t.sum += e.digest()
}

// change calls f, which changes e and its part p, and updates the totals.
func (t *Table) change(e *Entry, p *Part, f func()) {
	t.sum -= e.digest() + partDigest(e.ID, p, p.Messages.Digest())
	before := p.Messages.Sizes()
	f()
	t.sum += e.digest() + partDigest(e.ID, p, p.Messages.Digest())
	growth := p.Messages.Sizes().Minus(before)
	e.Sizes, t.sizes = e.Sizes.Plus(growth), t.sizes.Plus(growth)
	t.byReason[e.Reason] += growth.Count
}

// IsOpen reports whether Close must be called.
func (t *Table) IsOpen() bool { return t.lastID > t.closedID }

// Close ends the additions of a command. It deletes the entries beyond MaxEntries, and returns their
// total.
func (t *Table) Close(level uint16) (entries int, messages uint64) {
	first, _ := t.search(t.closedID + 1)
	for _, e := range t.entries[first:] {
		e.sortParts()
	}
	if level >= feature.FullTrash {
		t.renumber(t.entries[first:])
	}
	t.closedID = t.lastID
	for _, e := range tooMany(t.entries, level) {
		entries, messages = entries+1, messages+t.Delete(e)
	}
	return entries, messages
}

// sortParts puts the origin's own messages first, then its deferred ones, and then its scheduled ones.
func (e *Entry) sortParts() {
	slices.SortStableFunc(e.Parts, func(a, b *Part) int {
		if a.Scheduled == b.Scheduled {
			return cmp.Compare(a.Queue, b.Queue)
		} else if a.Scheduled {
			return 1
		}
		return -1
	})
}

// renumber orders the newest entries by origin, because a command visits bindings and routes in an
// order that differs between nodes.
func (t *Table) renumber(newest []*Entry) {
	slices.SortFunc(newest, func(a, b *Entry) int {
		return cmp.Or(cmp.Compare(a.Vhost, b.Vhost), cmp.Compare(a.Queue, b.Queue), cmp.Compare(a.Name, b.Name),
			cmp.Compare(a.Reason, b.Reason))
	})
	for i, e := range newest {
		t.sum -= e.wholeDigest()
		e.ID = t.closedID + 1 + uint64(i)
		t.sum += e.wholeDigest()
	}
}

func (e *Entry) wholeDigest() uint64 {
	sum := e.digest()
	for _, p := range e.Parts {
		sum += partDigest(e.ID, p, p.Messages.Digest())
	}
	return sum
}

// Take removes one message of an entry, which ends if that was its last. restored says that the message
// has entered a queue.
func (t *Table) Take(e *Entry, p *Part, sequence uint64, restored bool, now int64) {
	t.change(e, p, func() {
		if p.Messages.Remove(sequence) && restored {
			e.Restored++
			e.Changed = now
		}
	})
	if e.Sizes.Count > 0 {
		return
	}
	t.Delete(e)
	t.emptied = append(t.emptied, e)
	t.sum += e.digest()
	if len(t.emptied) > maxEmptied {
		t.sum -= t.emptied[0].digest()
		t.emptied = slices.Delete(t.emptied, 0, 1)
	}
}

// Delete removes an entry, and returns the number of its messages.
func (t *Table) Delete(e *Entry) (messages uint64) {
	messages = e.Sizes.Count
	for _, p := range e.Parts {
		t.change(e, p, p.Messages.Clear)
		t.sum -= partDigest(e.ID, p, 0)
		t.Release(p.Queue)
	}
	at, _ := t.search(e.ID)
	t.entries, e.Parts = slices.Delete(t.entries, at, at+1), nil
	t.sum -= e.digest()
	if t.newest[e.key()] == e {
		delete(t.newest, e.key())
	}
	return messages
}

// DeleteVhost removes the entries and the setting of a vhost, and returns the total of the entries.
func (t *Table) DeleteVhost(vhost uint64) (entries int, messages uint64) {
	t.SetTime(vhost, DefaultTime)
	for _, e := range slices.Clone(t.entries) {
		if e.Vhost == vhost {
			entries, messages = entries+1, messages+t.Delete(e)
		}
	}
	t.emptied = slices.DeleteFunc(t.emptied, func(e *Entry) bool {
		if e.Vhost == vhost {
			t.sum -= e.digest()
		}
		return e.Vhost == vhost
	})
	return entries, messages
}
