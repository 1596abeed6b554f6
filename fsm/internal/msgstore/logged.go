package msgstore

import (
	"sync/atomic"
	"unsafe"

	"github.com/warrenmq/warren/fsm/store/segment"
)

// MinLoggedBody is the size in bytes from which a body stays in the log instead of in memory.
const MinLoggedBody = 1 << 10

// logEntry is a log entry that holds bodies.
type logEntry struct {
	segment.Position
	index uint64
	data  atomic.Pointer[[]byte] // nil unless the entry is cached
}

// loggedBody locates a body within a log entry.
type loggedBody struct {
	entry          *logEntry // nil if the body is in memory
	offset, length uint32
}

// cached returns the body if its entry is in memory, and otherwise nil.
func (b *loggedBody) cached() []byte {
	if data := b.entry.data.Load(); data != nil {
		return (*data)[b.offset : b.offset+b.length : b.offset+b.length]
	}
	return nil
}

// start returns the offset of the body in its segment.
func (b *loggedBody) start() uint32 { return b.entry.Offset + b.offset }

// Entries detaches messages from the log entries that publish them, and caches the latest entries
// for delivery. The zero value is ready to use. The caller must synchronize access.
type Entries struct {
	index   uint64
	data    []byte
	at      segment.Position
	current *logEntry // nil until a body of data is detached
	aliased bool
	last    envelope // of the entry's latest message

	cache  []*logEntry // oldest first
	cached uint64      // bytes
}

// Begin starts an entry. Its bodies stay in memory if at is the zero Position.
func (e *Entries) Begin(index uint64, data []byte, at segment.Position) {
	e.index, e.data, e.at, e.current, e.aliased = index, data, at, nil, false
}

// InLog reports whether the latest entry had a position.
func (e *Entries) InLog() bool { return e.at.File != nil }

// Retain records that something may refer to the current entry's memory.
func (e *Entries) Retain() { e.aliased = true }

// Complete computes c.Hash. If the body is a large enough part of the current entry, it then
// replaces the body with its position, and copies the other fields out of the entry.
func (e *Entries) Complete(c *Content) {
	last := &e.last
	last.set(c.Exchange, c.RoutingKey, c.Properties)
	c.Hash = finishDigest(last.start, c.Body, c.ID, c.Deaths)
	offset, inside := offsetIn(e.data, c.Body)
	if len(c.Body) < MinLoggedBody || !inside || !e.InLog() {
		e.aliased = true
		return
	}
	if e.current == nil {
		e.current = &logEntry{Position: e.at, index: e.index}
	}
	c.Body, c.logged = nil, loggedBody{e.current, uint32(offset), uint32(len(c.Body))}
	if !last.copied {
		c.copyFields()
		last.exchange, last.routingKey, last.properties, last.copied = c.Exchange, c.RoutingKey, c.Properties, true
	}
	c.Exchange, c.RoutingKey, c.Properties = last.exchange, last.routingKey, last.properties
}

// offsetIn returns the offset of part in whole, if it is a subslice.
func offsetIn(whole, part []byte) (offset uintptr, ok bool) {
	offset = uintptr(unsafe.Pointer(unsafe.SliceData(part))) - uintptr(unsafe.Pointer(unsafe.SliceData(whole)))
	return offset, len(part) <= len(whole) && offset <= uintptr(len(whole)-len(part))
}

// End ends the current entry, and reports whether anything may still refer to its memory. budget
// limits the bytes of the cache.
func (e *Entries) End(budget uint64) (retained bool) {
	budget = min(budget, headCacheBytes)
	if e.current != nil && budget > 0 {
		data := e.data
		e.current.data.Store(&data)
		e.cache, e.cached, e.aliased = append(e.cache, e.current), e.cached+uint64(cap(data)), true
	}
	for e.cached > budget {
		e.Evict(e.cache[0].index)
	}
	e.data, e.current, e.last = nil, nil, envelope{}
	return e.aliased
}

// Evict drops the entries up to index from the cache.
func (e *Entries) Evict(index uint64) {
	for len(e.cache) > 0 && e.cache[0].index <= index {
		e.cached -= uint64(cap(*e.cache[0].data.Swap(nil)))
		e.cache[0], e.cache = nil, e.cache[1:]
	}
}

// loggedBytes returns the log segments that hold the bodies of unwritten messages, in a
// reproducible order, and the size of those bodies in each, counted once per queue.
func loggedBytes(views []QueueView) (order []*segment.File, bytes map[*segment.File]int64) {
	bytes = make(map[*segment.File]int64)
	for v := range views {
		for _, c := range views[v].chunks {
			for i := range c.unwrittenPositions {
				if b := &c.slots[i].content.logged; b.entry != nil {
					if bytes[b.entry.File] == 0 {
						order = append(order, b.entry.File)
					}
					bytes[b.entry.File] += int64(b.length)
				}
			}
		}
	}
	return order, bytes
}

// PinLog keeps the bodies that are only in the log readable until unpin is called, however many
// other snapshots are taken meanwhile.
func (s *Snapshot) PinLog() (unpin func()) {
	s.joinTrash()
	var pinned []*segment.File
	all, _ := loggedBytes(s.Views)
	for _, f := range all {
		if f.Pin() { // otherwise reading it fails
			pinned = append(pinned, f)
		}
	}
	return func() {
		for _, f := range pinned {
			f.Unpin()
		}
	}
}
