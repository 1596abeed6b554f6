package fsm

import (
	"bytes"
	"path"
	"slices"

	"github.com/warrenmq/warren/fsm/store"
)

// defaultPageBytes is the size of a page of packed chunks, enough for about 100,000 messages.
const pageBytes = 1 << 20

// DefaultIndexMemoryMessages is the default of Options.IndexMemoryMessages.
const DefaultIndexMemoryMessages = 1_000_000

// pager moves the packed chunks of long queues from the heap to pages on disk. It writes only full
// pages; the remainder stays on the heap.
type pager struct {
	pages *store.Pages
	after uint64 // number of messages at the head of a queue that stay on the heap
	bytes int    // page size
	short func() bool
}

func newPager(o Options) *pager {
	p := &pager{pages: store.NewPages(o.Files, path.Join(o.Dir, "index.page"), o.End), after: uint64(o.IndexMemoryMessages), bytes: pageBytes}
	if o.IndexMemoryMessages <= 0 {
		p.after = DefaultIndexMemoryMessages
	}
	if o.pageBytes > 0 {
		p.bytes = o.pageBytes
	}
	p.short = func() bool {
		if o.Room == nil {
			return false
		}
		_, short := o.Room()
		return short
	}
	return p
}

// relocation is the new location of a chunk's packed bytes.
type moved struct {
	chunk  *chunk
	packed []byte
	page   *store.Page // nil if the bytes move back to the heap
	sum    uint32
}

// relocate writes a queue's packed chunks to pages and calls install for each page. The chunks must
// not change meanwhile. before is the number of messages that precede the first chunk. Chunks in
// sparse pages are rewritten so that those pages can be freed; sparse may be nil. If a page cannot
// be written, the remaining chunks stay where they are.
func (p *pager) out(chunks []*chunk, before uint64, sparse map[*store.Page]bool, install func([]moved)) {
	if p.short() {
		return // do not use more space on a nearly full disk
	}
	var batch []*chunk
	size := 0
	for _, c := range chunks {
		head := before < p.after
		before += uint64(c.count)
		if c.packed == nil || c.page == nil && head || c.page != nil && !sparse[c.page] {
			continue
		}
		batch, size = append(batch, c), size+len(c.packed)
		if size < p.bytes {
			continue
		}
		if !p.page(batch, size, install) {
			return
		}
		batch, size = batch[:0], 0
	}
	var back []moved // the remainder does not fill a page and returns to the heap
	for _, c := range batch {
		if c.page != nil {
			c.guarded(func() { back = append(back, moved{chunk: c, packed: bytes.Clone(c.packed)}) })
		}
	}
	install(back)
}

// writePage writes a batch of chunks as one page. It returns false if the write fails.
func (p *pager) page(batch []*chunk, size int, install func([]moved)) bool {
	b := make([]byte, 0, size)
	for _, c := range batch {
		c.guarded(func() { b = append(b, c.packed...) })
	}
	page, err := p.pages.Write(b)
	if err != nil {
		return false
	}
	all, at := make([]moved, len(batch)), 0
	for i, c := range batch {
		to := at + len(c.packed)
		all[i] = moved{chunk: c, packed: page.Part(at, to), page: page, sum: store.PageSum(b[at:to])}
		at = to
	}
	install(all)
	return true
}

// applyRelocations points chunks at their relocated bytes, skipping those that have changed since.
// The logical contents stay the same, so the epoch and serial are preserved.
func (m *messages) move(all []moved) {
	for _, to := range all {
		where, ok := m.find(to.chunk.index)
		if !ok {
			continue
		}
		now := m.chunks[where]
		if len(now.packed) != len(to.packed) || &now.packed[0] != &to.chunk.packed[0] {
			continue
		}
		c := *now
		c.packed, c.page, c.sum = to.packed, to.page, to.sum
		m.index += c.weight() - now.weight()
		m.chunks[where], m.viewed = &c, nil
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

// pageOut pages out the packed chunks of the long queues in a snapshot.
func (p *pager) pageOut(views []queueView, hold func(uint64, func(*messages))) {
	if p == nil {
		return
	}
	for i := range views {
		v := &views[i]
		if v.count > p.after || slices.ContainsFunc(v.chunks, func(c *chunk) bool { return c.page != nil }) {
			p.pageOutQueue(v.number, hold)
		}
	}
}

// pageOutInterval is the number of chunks that compaction updates between two page-outs. It
// corresponds to several pages.
const pageOften = 8192

// exceedsHeap reports whether a queue with that many messages has part of its index paged out.
func (p *pager) concerns(messages int) bool { return p != nil && uint64(messages) > p.after }

// pageOutQueue pages out the packed chunks of one queue and rewrites its sparse pages.
func (p *pager) pageOutQueue(number uint64, hold func(uint64, func(*messages))) {
	var v messagesView
	hold(number, func(q *messages) { v = q.view() })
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
	p.out(v.chunks, 0, sparse, func(all []moved) {
		if len(all) > 0 {
			hold(number, func(q *messages) { q.move(all) })
		}
	})
}

// restorePageBatch is the number of pages' worth of index that a restore accumulates before writing
// it out.
const pagesTogether = 16

// restorePager pages out a queue's index during a restore, so that the whole index is never on the
// heap.
type paging struct {
	pager *pager // may be nil
	at    uint64 // heap size of the index after the last page-out
}

// maybePageOut pages out the index if it has grown by restorePageBatch pages.
func (p *paging) grown(m *messages) {
	if p.pager != nil && m.count > p.pager.after && m.index >= p.at+uint64(pagesTogether*p.pager.bytes) {
		p.whole(m)
	}
}

// pageOut pages out all packed chunks beyond the head of the queue.
func (p *paging) whole(m *messages) {
	if p.pager != nil && m.count > p.pager.after {
		p.pager.out(m.chunks, 0, nil, m.move)
		p.at = m.index
	}
}
