package delayid

import (
	"cmp"
	"encoding/binary"
	"maps"
	"slices"

	"github.com/warrenmq/warren/fsm/internal/base/cowlist"
)

// View is a Table at one point in time. Any goroutine may read it without a lock.
type View map[uint64]cowlist.View[entry]

// View captures the table without visiting its entries.
func (t *Table) View() View {
	v := make(View, len(t.queues))
	for queue, p := range t.queues {
		v[queue] = p.rows.View()
	}
	return v
}

// Image holds the IDs of one queue in a snapshot. Its encoded fields never change.
type Image struct {
	Queue   uint64
	Entries []byte // each a big-endian sequence and an ID, in ascending order of sequence
}

const (
	encodedBytes = 8 + len(ID{})
	originBytes  = 8
)

// Images returns the IDs in ascending order of queue. origins has an element for each image: the
// big-endian Origin of each entry, or nothing if all are 0.
func (v View) Images() (list []Image, origins [][]byte) {
	for _, queue := range slices.Sorted(maps.Keys(v)) {
		entries := slices.SortedFunc(v[queue].All, func(a, b *entry) int { return cmp.Compare(a.sequence, b.sequence) })
		b := make([]byte, 0, len(entries)*encodedBytes)
		var of []byte
		for n, e := range entries {
			b = append(binary.BigEndian.AppendUint64(b, e.sequence), e.id[:]...)
			if e.origin != 0 && of == nil {
				of = make([]byte, len(entries)*originBytes)
			}
			if e.origin != 0 {
				binary.BigEndian.PutUint64(of[n*originBytes:], uint64(e.origin))
			}
		}
		list, origins = append(list, Image{Queue: queue, Entries: b}), append(origins, of)
	}
	return list, origins
}

// All yields the sequence and the ID of each complete entry.
func (i *Image) All(yield func(uint64, ID) bool) {
	for b := i.Entries; len(b) >= encodedBytes && yield(binary.BigEndian.Uint64(b), ID(b[8:])); {
		b = b[encodedBytes:]
	}
}

// Load adds the IDs of a queue, given its elements of Images. It reports whether the image is valid,
// and the first of its queue.
func (t *Table) Load(in Scope, i *Image, origins []byte) bool {
	n := len(i.Entries) / encodedBytes
	if t.queues[i.Queue] != nil || len(i.Entries)%encodedBytes != 0 || t.count+n > Max ||
		len(origins) != 0 && len(origins) != n*originBytes {
		return false
	}
	last := uint64(0)
	for sequence, id := range i.All {
		if s := t.scopes[in]; sequence <= last || s != nil && s.byID[id] != nil && s.byID[id].partition.queue == i.Queue {
			return false
		}
		var origin Origin
		if len(origins) > 0 {
			origin, origins = Origin(binary.BigEndian.Uint64(origins)), origins[originBytes:]
		}
		t.Put(in, Place{i.Queue, sequence}, id, origin)
		last = sequence
	}
	return last > 0
}
