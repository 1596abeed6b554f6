package msgstore

import (
	"cmp"
	"slices"
)

// A queue keeps its trashed messages in a second index, Queue.trash, so that no method for live messages
// meets them. They keep their sequences and their records in the queue's files. A snapshot joins both
// indexes and stores them as one queue, and the caller trashes the messages again after a restore.

// firstTrashID starts the epochs and serials of a trash, apart from those of the chunks that it takes over.
const firstTrashID = 1 << 63

// TrashExcept moves the live messages outside the ascending, disjoint runs to a batch, and returns their
// number. It takes over whole chunks without decoding them.
func (q *Queue) TrashExcept(b *Batch, kept []Run) uint64 {
	pages := make([]levelPage, 0, len(q.chunks))
	selected, count := make([]slotSet, len(q.chunks)), 0
	for i, c := range q.chunks {
		var spared slotSet
		spared, kept = within(kept, c.first())
		if selected[i] = c.live.without(spared); selected[i] != (slotSet{}) {
			pages, count = append(pages, levelPage{c.index, selected[i]}), count+selected[i].count()
		}
	}
	return q.trashPages(b, pages, func() { q.removeSelected(selected, uint64(count)) })
}

// Trash moves a live or dying message to a batch. It returns false if there is none.
func (q *Queue) Trash(b *Batch, sequence uint64) bool {
	where, position, ok := q.slotOf(sequence)
	if !ok || !q.chunks[where].contains(position) {
		return false
	}
	c := q.writable(where) // the next message is probably in the same chunk, which therefore stays unpacked
	if c.dying.has(position) {
		q.revive(c, position)
	}
	p := levelPage{chunk: c.index}
	p.set.add(position)
	q.movePages(b, []levelPage{p}, false, func() { q.removeFrom(where, p.set) })
	t := q.trash
	if t.filling != p.chunk+1 {
		if _, exists := t.find(t.filling - 1); exists {
			t.settleChunk(t.filling - 1)
		}
		t.filling = p.chunk + 1
	}
	return true
}

// trashPages moves live messages to b, which must be empty or belong to q, and returns their number. It
// keeps the slice. remove has the effect of removePages; a purge passes a faster one, as each pass over the
// chunks misses the cache.
func (q *Queue) trashPages(b *Batch, pages []levelPage, remove func()) uint64 {
	if len(pages) == 0 {
		return 0
	}
	before := b.sizes.Count
	for _, index := range q.movePages(b, pages, q.removesInBulk(pages), remove) {
		q.trash.settleChunk(index)
	}
	return b.sizes.Count - before
}

// movePages is trashPages, but returns the chunks that need settleChunk. share says that remove leaves
// unchanged the chunks that it empties.
func (q *Queue) movePages(b *Batch, pages []levelPage, share bool, remove func()) (unsettled []uint64) {
	if q.trash == nil {
		q.trash = &Queue{epoch: firstTrashID, serial: firstTrashID}
	}
	t := q.trash
	t.last, t.viewed, t.unpaged = q.last, nil, true
	t.version++
	q.unclaimPages(pages)
	unsettled = t.takeChunks(q, pages, share)

	var moved [len(totalsOf{})]uint64
	for i, total := range q.totals() {
		moved[i] = *total
	}
	before := t.sizes()
	remove()
	after := q.totals()
	for i, total := range t.totals() {
		*total += moved[i] - *after[i]
	}
	b.add(t, pages, t.sizes().Minus(before))
	return unsettled
}

type totalsOf [11]*uint64

// totals returns the sums to which each live message contributes.
func (q *Queue) totals() totalsOf {
	return totalsOf{&q.count, &q.bytes, &q.stored, &q.sum, &q.memory, &q.unwritten, &q.large,
		&q.census.Transient.Messages, &q.census.Transient.Bytes, &q.census.Cached.Messages, &q.census.Cached.Bytes}
}

func (q *Queue) sizes() Sizes { return Sizes{q.count, q.bytes, q.stored} }

func (q *Queue) unclaimPages(pages []levelPage) {
	for n := 0; n < len(pages) && q.claims.count > 0; n++ {
		if claimed := q.claims.chunks[pages[n].chunk]; claimed != nil {
			set := claimed.and(pages[n].set)
			for i := set.from(0); i >= 0; i = set.from(i + 1) {
				q.Unclaim(pages[n].chunk*chunkSlots + 1 + uint64(i))
			}
		}
	}
}

// takeChunks adds messages of from to the index of the trash q, but not to its totals. With share, it
// takes whole chunks without a copy. It returns the chunks that need settleChunk.
func (q *Queue) takeChunks(from *Queue, pages []levelPage, share bool) (unsettled []uint64) {
	if n := len(q.chunks); n > 0 && q.chunks[n-1].count == 0 {
		q.drop(n - 1)
	}
	added := make([]*chunk, 0, len(pages))
	for _, p := range pages {
		where, _ := from.find(p.chunk)
		source := from.chunks[where]
		if at, exists := q.find(p.chunk); exists {
			c := q.writable(at)
			q.index -= c.heapBytes()
			c.copyFrom(source, p.set)
			q.index += c.heapBytes()
			unsettled = append(unsettled, p.chunk)
			continue
		}
		c := source
		if !share || p.set != source.occupied() {
			q.serial++
			c = &chunk{index: p.chunk, epoch: q.epoch, serial: q.serial}
			c.copyFrom(source, p.set)
			c.packCopy() // many partial chunks must not be unpacked at once
		}
		if c.packed == nil || c.leveled != (slotSet{}) {
			unsettled = append(unsettled, p.chunk)
		}
		added = append(added, c)
		q.index += c.heapBytes()
	}
	if len(added) > 0 {
		at, _ := q.find(added[0].index)
		appends := at == len(q.chunks)
		if q.chunks = append(q.chunks, added...); !appends {
			slices.SortFunc(q.chunks[at:], func(a, b *chunk) int { return cmp.Compare(a.index, b.index) })
		}
	}
	return unsettled
}

// settleChunk rids a chunk of the trash q of what only delivery needs: priorities and cached contents.
func (q *Queue) settleChunk(index uint64) {
	where, _ := q.find(index)
	c := q.chunks[where]
	if c.packed == nil && c.unwritten == 0 { // pack the slots, which a snapshot may share, without copying them
		packed := *c
		packed.leveled = slotSet{}
		for _, s := range c.slots {
			q.evictContent(&packed, &s)
		}
		packed.packCopy()
		q.replace(where, &packed)
		return
	}
	if c.leveled != (slotSet{}) || c.cached > c.unwritten {
		c = q.own(where)
		c.leveled = slotSet{}
		for i := range c.slots {
			if c.slots[i].file != 0 {
				q.evictContent(c, &c.slots[i])
			}
		}
	}
	q.pack(where)
}

// copyFrom adds some messages of a chunk with the same index to c, which must be unpacked and unshared.
func (c *chunk) copyFrom(source *chunk, which slotSet) {
	width := max(len(c.slots), which.last()+1)
	if width > cap(c.slots) {
		c.slots = append(make([]slot, 0, min(max(width, 2*len(c.slots)), chunkSlots)), c.slots...)
	}
	if c.slots = c.slots[:width]; source.packed != nil {
		source.unpackOnly(c.slots, which)
	}
	put := func(times []int64, i int, at int64) []int64 {
		if at != 0 && len(times) <= i {
			times = append(times, make([]int64, width-len(times))...)
		}
		if i < len(times) {
			times[i] = at
		}
		return times
	}
	for i := which.from(0); i >= 0; i = which.from(i + 1) {
		s := &c.slots[i]
		if source.packed == nil {
			*s = source.slots[i]
		}
		c.arrived = put(c.arrived, i, source.arrivedAt(i))
		c.expires = put(c.expires, i, source.expiresAt(i))
		c.deferred = put(c.deferred, i, source.notBefore(i))
		c.count++
		if s.content != nil {
			c.cached++
		}
		if s.file == 0 {
			c.unwritten++
		}
		if s.changed() {
			c.changed++
		}
	}
	c.live, c.dying = c.live.or(which.and(source.live)), c.dying.or(which.and(source.dying))
}

// TakeTrash returns a queue that has only the trash of q, and continues its files. The caller must then
// Reset q.
func (q *Queue) TakeTrash() Queue {
	holder := Queue{last: q.last, version: q.version + 1, trash: q.trash}
	q.trash = nil
	return holder
}

// Stores reports whether a message is live, dying or trashed.
func (q *Queue) Stores(sequence uint64) bool {
	return sequence > 0 && q.storedIn((sequence-1)/chunkSlots).has(int((sequence-1)%chunkSlots))
}

// storedIn returns the positions of the live, dying and trashed messages in a chunk.
func (q *Queue) storedIn(index uint64) *slotSet {
	var set slotSet
	for ; q != nil; q = q.trash {
		if where, ok := q.find(index); ok {
			set = set.or(q.chunks[where].occupied())
		}
	}
	return &set
}

// joinTrash makes each view include the trashed messages. It needs no lock, and may be repeated.
func (s *Snapshot) joinTrash() {
	for i := range s.Views {
		if v := &s.Views[i]; v.trash != nil && !v.joined {
			v.messagesView, v.joined = v.with(v.trash), true
		}
	}
}

func (v *messagesView) with(t *messagesView) *messagesView {
	all := *v
	all.version, all.count, all.bytes = v.version+t.version, v.count+t.count, v.bytes+t.bytes
	all.sum, all.stored = v.sum+t.sum, v.stored+t.stored
	all.chunks = make([]*chunk, 0, len(v.chunks)+len(t.chunks))
	for a, b := v.chunks, t.chunks; len(a)+len(b) > 0; {
		var c *chunk
		switch {
		case len(b) == 0 || len(a) > 0 && a[0].index < b[0].index:
			c, a = a[0], a[1:]
		case len(a) == 0 || b[0].index < a[0].index:
			c, b = b[0], b[1:]
		default:
			c = &chunk{index: a[0].index} // without a serial, its span is not cached
			c.copyFrom(a[0], a[0].occupied())
			c.copyFrom(b[0], b[0].occupied())
			if a[0].packed != nil && b[0].packed != nil { // otherwise the snapshot must see that it can pack them
				c.packCopy()
			}
			a, b = a[1:], b[1:]
		}
		if c.count > 0 {
			all.chunks = append(all.chunks, c)
		}
	}
	return &all
}

// trashedIn returns the positions of the trashed messages in a chunk.
func (v *QueueView) trashedIn(index uint64) slotSet {
	if v.trash == nil {
		return slotSet{}
	}
	at, ok := slices.BinarySearchFunc(v.trash.chunks, index, func(c *chunk, index uint64) int { return cmp.Compare(c.index, index) })
	if !ok {
		return slotSet{}
	}
	return v.trash.chunks[at].live
}
