package msgstore

import (
	"bytes"
	"cmp"
	"path"
	"slices"

	"github.com/warrenmq/warren/fsm/store"
)

// defaultPageBytes is the size of a page of packed chunks, enough for about 100,000 messages.
const defaultPageBytes = 1 << 20

// minTrashPageBytes is the size of the smallest page of a trash. Many short ones would otherwise fill the
// trash's share of the memory.
const minTrashPageBytes = 16 << 10

// pager moves the packed chunks of long queues from the heap to pages on disk. Except for a trash, it
// writes only full pages; the remainder stays on the heap.
type pager struct {
	pages        *store.Pages
	headMessages uint64 // number of messages at the head of a queue that stay on the heap
	bytes        int    // page size
	lowSpace     func() bool
}

func newPager(o Options) *pager {
	p := &pager{pages: store.NewPages(o.Files, path.Join(o.Dir, "index.page"), o.End),
		headMessages: uint64(o.IndexMemoryMessages), bytes: defaultPageBytes}
	if o.PageBytes > 0 {
		p.bytes = o.PageBytes
	}
	p.lowSpace = func() bool {
		if o.Space == nil {
			return false
		}
		_, low := o.Space()
		return low
	}
	return p
}

// relocation is the new location of a chunk's packed bytes.
type relocation struct {
	chunk  *chunk
	packed []byte
	page   *store.Page // nil if the bytes move back to the heap
	sum    uint32
}

// relocate writes a queue's packed chunks to memory-mapped pages and calls install for each page.
// The chunks must not change meanwhile. before is the number of messages that precede the first
// chunk. sparse, which may be nil, marks mostly unused pages; their chunks are rewritten so that
// those pages can be freed. The last page has at least minBytes. If a page cannot be written, the
// remaining chunks stay where they are.
func (p *pager) relocate(chunks []*chunk, before uint64, minBytes int, sparse map[*store.Page]bool, install func([]relocation)) {
	if p.lowSpace() {
		return // do not use more space on a nearly full disk
	}
	var batch []*chunk
	size := 0
	for _, c := range chunks {
		head := before < p.headMessages
		before += uint64(c.count)
		if len(c.packed) == 0 || c.page == nil && head || c.page != nil && !sparse[c.page] {
			continue
		}
		batch, size = append(batch, c), size+len(c.packed)
		if size < p.bytes {
			continue
		}
		if !p.writePage(batch, size, install) {
			return
		}
		batch, size = batch[:0], 0
	}
	if size >= minBytes {
		p.writePage(batch, size, install)
		return
	}
	var back []relocation // chunks that are left over do not fill a page, so they return to the heap
	for _, c := range batch {
		if c.page != nil {
			c.guarded(func() { back = append(back, relocation{chunk: c, packed: bytes.Clone(c.packed)}) })
		}
	}
	install(back)
}

// writePage writes a batch of chunks as one page. It returns false if the write fails.
func (p *pager) writePage(batch []*chunk, size int, install func([]relocation)) bool {
	b := make([]byte, 0, size)
	for _, c := range batch {
		c.guarded(func() { b = append(b, c.packed...) })
	}
	page, err := p.pages.Write(b)
	if err != nil {
		return false
	}
	all, at := make([]relocation, len(batch)), 0
	for i, c := range batch {
		to := at + len(c.packed)
		all[i] = relocation{chunk: c, packed: page.Part(at, to), page: page, sum: store.PageSum(b[at:to])}
		at = to
	}
	install(all)
	return true
}

// applyRelocations points chunks at their relocated bytes, skipping those that have changed since.
// The logical contents stay the same, so the epoch and serial are preserved.
func (q *Queue) applyRelocations(all []relocation) {
	for _, to := range all {
		where, ok := q.find(to.chunk.index)
		if !ok {
			continue
		}
		now := q.chunks[where]
		if len(now.packed) != len(to.packed) || &now.packed[0] != &to.chunk.packed[0] {
			continue
		}
		c := *now
		c.packed, c.page, c.sum = to.packed, to.page, to.sum
		q.index += c.heapBytes() - now.heapBytes()
		q.chunks[where], q.viewed = &c, nil
	}
}

// guarded calls read, which accesses c.packed. If the bytes are in a corrupt page, the process
// ends.
func (c *chunk) guarded(read func()) {
	if c.page == nil {
		read()
	} else {
		c.page.Guard(c.packed, c.sum, read)
	}
}

// pageOut moves the packed index chunks of a snapshot's long queues from the heap to pages on disk.
func (p *pager) pageOut(views []QueueView, withQueue func(uint64, func(*Queue))) {
	if p == nil {
		return
	}
	for i := range views {
		v := &views[i]
		fillsPage := v.trash != nil && v.trash.count*packedSlotBytes >= uint64(min(p.bytes, minTrashPageBytes))
		if v.count > p.headMessages || fillsPage || slices.ContainsFunc(v.chunks, func(c *chunk) bool { return c.page != nil }) {
			p.pageOutQueue(v.number, withQueue)
		}
	}
}

// pageOutInterval is the number of chunks that compaction updates before it moves the queue's index
// back to disk. That many chunks fill several pages.
const pageOutInterval = 8192

// exceedsHeap reports whether a queue with that many messages keeps part of its index on disk.
func (p *pager) exceedsHeap(messages int) bool { return p != nil && uint64(messages) > p.headMessages }

// pageOutQueue moves the packed index chunks of one queue to pages on disk. Its trash keeps no head.
func (p *pager) pageOutQueue(number uint64, withQueue func(uint64, func(*Queue))) {
	p.pageOutIndex(0, p.bytes, func(f func(*Queue)) { withQueue(number, f) })
	var visited uint64 // the version of the trash
	p.pageOutIndex(p.headMessages, minTrashPageBytes, func(f func(*Queue)) {
		withQueue(number, func(q *Queue) {
			if q.trash != nil {
				visited = cmp.Or(visited, q.trash.version)
				f(q.trash)
			}
		})
	})
	withQueue(number, func(q *Queue) {
		if q.trash != nil && q.trash.version == visited {
			q.trash.unpaged = false
		}
	})
}

// pageOutIndex pages out one index, and rewrites its pages that are less than half used. See relocate
// for before and minBytes.
func (p *pager) pageOutIndex(before uint64, minBytes int, withIndex func(func(*Queue))) {
	v := new(messagesView)
	withIndex(func(q *Queue) { v = q.view() })
	live := make(map[*store.Page]int)
	for _, c := range v.chunks {
		if c.page != nil {
			live[c.page] += len(c.packed)
		}
	}
	sparse := make(map[*store.Page]bool)
	for page, n := range live {
		sparse[page] = 2*n < page.Len()
	}
	p.relocate(v.chunks, before, minBytes, sparse, func(all []relocation) {
		if len(all) > 0 {
			withIndex(func(q *Queue) { q.applyRelocations(all) })
		}
	})
}

// restorePageBatch is the number of pages' worth of index that a restore accumulates before writing
// it out.
const restorePageBatch = 16

// restorePager pages out a queue's index during a restore, so that the whole index is never on the
// heap.
type restorePager struct {
	pager *pager // may be nil
	at    uint64 // heap bytes of the index after it was last moved to disk
}

// maybePageOut moves the queue's index to disk if it has grown by restorePageBatch pages since it
// was last moved.
func (p *restorePager) maybePageOut(m *Queue) {
	if p.pager != nil && m.count > p.pager.headMessages && m.index >= p.at+uint64(restorePageBatch*p.pager.bytes) {
		p.pageOut(m)
	}
}

// pageOut pages out all packed chunks beyond the head of the queue.
func (p *restorePager) pageOut(m *Queue) {
	if p.pager != nil && m.count > p.pager.headMessages {
		p.pager.relocate(m.chunks, 0, p.pager.bytes, nil, m.applyRelocations)
		p.at = m.index
	}
}
