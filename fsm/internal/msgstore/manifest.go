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
	segments segmentUses // of the messages' bodies
}

// chunksPerYield is the number of chunks that manifestEntry processes before it yields the CPU.
const chunksPerYield = 64

// manifestEntry builds the manifest entry of the queue captured in v. locations lists, in order,
// where messages have been written since then. known holds the spans of the previous call, and may
// be nil.
func manifestEntry(v *QueueView, locations []location, known map[uint64]span) entryBuilder {
	d := entryBuilder{entry: store.Queue{Number: v.number, Last: v.last, Count: v.count, Bytes: v.bytes, Sum: v.sum},
		sorted: true, locations: locations}
	if len(v.chunks) > 2 {
		d.spans = make(map[uint64]span, len(known))
	}
	for i, c := range v.chunks {
		if i%chunksPerYield == chunksPerYield-1 {
			runtime.Gosched()
		}
		s, ok := known[c.serial]
		if ok && !d.moved(c.first()+chunkSlots-1) {
			d.add(s)
		} else {
			s, ok = d.addChunk(c)
		}
		for _, use := range s.segments {
			d.segments.add(use)
		}
		if ok && d.spans != nil && c.serial != 0 {
			d.spans[c.serial] = s
		}
	}
	for i := range d.files {
		file := &d.files[i]
		if !d.sorted {
			file.Live = mergeExtents(file.Live)
		}
		file.Records, file.Length = file.Valid, file.Live[len(file.Live)-1].To
	}
	return d
}

// entryBuilder accumulates a manifest entry.
type entryBuilder struct {
	entry    store.Queue
	files    fileList        // the files in use, with Live, Valid and Length derived from the live records
	segments segmentUses     // the linked segments in use
	spans    map[uint64]span // by chunk serial; nil for a short queue

	file      *store.File // the file of the most recently added record
	sorted    bool        // whether the byte ranges of every file are in ascending order
	locations []location  // locations of the newly written messages that are still to be added
}

// moved reports whether a message that is still to be added, up to sequence, has a new location.
func (d *entryBuilder) moved(sequence uint64) bool {
	return len(d.locations) > 0 && d.locations[0].sequence <= sequence
}

// addChunk adds each message of c to the manifest entry. ok is true if the messages form one
// contiguous file range, whole, that can be cached for the next snapshot. whole.segments is
// complete either way.
func (d *entryBuilder) addChunk(c *chunk) (whole span, ok bool) {
	ok = true
	var cache SlotCache
	slots, kept := cache.slots(c), c.occupied()
	for i := kept.from(0); i >= 0; i = kept.from(i + 1) {
		s := slots[i]
		if d.moved(c.first() + uint64(i)) {
			s.moveTo(d.locations[0])
			d.locations, ok = d.locations[1:], false
		}
		at := span{file: s.file, messages: 1, extent: s.extent()}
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
		if s.segment != 0 {
			whole.segments.add(segmentUse{s.segment, int64(s.body)})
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
