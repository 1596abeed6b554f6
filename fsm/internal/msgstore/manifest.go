package msgstore

import (
	"cmp"
	"runtime"
	"slices"

	"github.com/warrenmq/warren/fsm/store"
)

// span is a contiguous range of records in one file. In a backlog, the messages of nearly every
// chunk form a single span. A chunk never changes once a snapshot has captured it, so its span can
// be cached, and building a manifest entry only needs to examine the chunks that changed.
type span struct {
	file     uint32
	messages uint32
	extent   store.Extent
}

// chunksPerYield is the number of chunks that manifestEntry processes before it yields the CPU.
const chunksPerYield = 64

// manifestEntry builds the manifest entry of the queue captured in v. locations lists, in order,
// where the queue's previously unwritten messages were written. known holds the file ranges cached
// by the previous call, by chunk serial, and may be nil.
//
// It also returns the files in use, with their Live, Valid and Length fields derived from the live
// records, and the file ranges to cache for the next call, which are nil for a short queue.
func manifestEntry(v *QueueView, locations []location, known map[uint64]span) (store.Queue, fileList, map[uint64]span) {
	d := entryBuilder{entry: store.Queue{Number: v.number, Last: v.last, Count: v.count, Bytes: v.bytes, Sum: v.sum},
		sorted: true, locations: locations}
	var spans map[uint64]span
	if len(v.chunks) > 2 {
		spans = make(map[uint64]span, len(known))
	}
	for i, c := range v.chunks {
		if i%chunksPerYield == chunksPerYield-1 {
			runtime.Gosched()
		}
		s, ok := known[c.serial]
		if ok {
			d.add(s)
		} else {
			s, ok = d.addChunk(c)
		}
		if ok && spans != nil {
			spans[c.serial] = s
		}
	}
	for i := range d.files {
		file := &d.files[i]
		if !d.sorted {
			file.Live = mergeExtents(file.Live)
		}
		file.Records, file.Length = file.Valid, file.Live[len(file.Live)-1].To
	}
	return d.entry, d.files, spans
}

// entryBuilder accumulates a manifest entry.
type entryBuilder struct {
	entry     store.Queue
	files     fileList
	file      *store.File // the file of the most recently added record
	sorted    bool        // whether the byte ranges of every file are in ascending order
	locations []location  // locations of the newly written messages that are still to be added
}

// addChunk adds each message of c to the manifest entry. ok is true if the messages form one
// contiguous file range, whole, that can be cached for the next snapshot.
func (d *entryBuilder) addChunk(c *chunk) (whole span, ok bool) {
	ok = true
	var cache SlotCache
	slots, kept := cache.slots(c), c.occupied()
	for i := kept.from(0); i >= 0; i = kept.from(i + 1) {
		s := &slots[i]
		at := span{file: s.file, messages: 1, extent: store.Extent{From: int64(s.offset), To: int64(s.offset) + int64(s.length)}}
		if s.file == 0 {
			p := d.locations[0]
			d.locations = d.locations[1:]
			at.file, at.extent = p.file, store.Extent{From: p.offset, To: p.offset + int64(p.length)}
			ok = false
		}
		d.add(at)
		if s.changed() {
			d.entry.Changes = append(d.entry.Changes,
				store.Change{Sequence: c.first() + uint64(i), State: s.state &^ slotFixed, Time: c.notBefore(i)})
			ok = false
		}
		switch {
		case whole.messages == 0:
			whole = at
		case whole.file == at.file && whole.extent.To == at.extent.From:
			whole.extent.To = at.extent.To
			whole.messages++
		default:
			ok = false
		}
	}
	return whole, ok && whole.messages > 0
}

func (d *entryBuilder) add(s span) {
	if d.file == nil || d.file.Number != s.file {
		at, ok := d.files.search(s.file)
		if !ok {
			d.files = slices.Insert(d.files, at, store.File{Number: s.file})
		}
		d.file = &d.files[at]
	}
	f := d.file
	f.Valid += uint64(s.messages)
	d.sorted = d.sorted && (len(f.Live) == 0 || f.Live[len(f.Live)-1].To <= s.extent.From)
	f.Live = appendExtent(f.Live, s.extent)
}

// mergeExtents sorts extents and joins adjacent ones. Sorting is needed because compacted records
// are not in sequence order.
func mergeExtents(e []store.Extent) []store.Extent {
	slices.SortFunc(e, func(a, b store.Extent) int { return cmp.Compare(a.From, b.From) })
	out := e[:0]
	for _, x := range e {
		out = appendExtent(out, x)
	}
	return out
}

// appendExtent appends x to extents, or extends the last one if x directly follows it.
func appendExtent(extents []store.Extent, x store.Extent) []store.Extent {
	if n := len(extents); n > 0 && extents[n-1].To == x.From {
		extents[n-1].To = x.To
		return extents
	}
	return append(extents, x)
}
