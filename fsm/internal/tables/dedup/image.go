package dedup

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/warrenmq/warren/fsm/internal/rules/imagecheck"
)

// View is a point-in-time view of a table. Any goroutine may read it without a lock.
type View []windowView

// View captures the windows that have ever had a value.
func (t *Table) View() (v View) {
	for _, w := range t.windows {
		if w.next > 0 {
			v = append(v, windowView{w.owner.Number, w.duplicates, w.first, w.next, slices.Clone(w.blocks)})
		}
	}
	return v
}

// Images is the table's part of a snapshot, sorted by number.
type Images []Image

// Images encodes the view.
func (v View) Images() (list Images) {
	for n := range v {
		list = append(list, v[n].image())
	}
	slices.SortFunc(list, func(a, b Image) int { return cmp.Compare(a.Number, b.Number) })
	return list
}

// windowView is a point-in-time view of a window. It can be read without a lock because the values
// it covers are never overwritten.
type windowView struct {
	number, duplicates, first, next uint64
	blocks                          []*[blockSize]entry
}

// Image is a deduplication window as encoded in a snapshot. Its fields must never change.
type Image struct {
	Number     uint64
	Duplicates uint64
	First      uint64
	Values     []byte // per value: the 16-byte key, then a varint of the ms since the previous value
}

func (v *windowView) image() Image {
	i := Image{Number: v.number, Duplicates: v.duplicates, First: v.first, Values: make([]byte, 0, 18*(v.next-v.first))}
	before := int64(0)
	for at := v.first; at < v.next; at++ {
		r := &v.blocks[at/blockSize-v.first/blockSize][at%blockSize]
		i.Values = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(i.Values, r.key[0]), r.key[1])
		i.Values = binary.AppendVarint(i.Values, r.at-before)
		before = r.at
	}
	return i
}

// Check validates the windows of a backup.
func (list Images) Check(c *imagecheck.Report) {
	for _, w := range list {
		name := fmt.Sprint(w.Number)
		c.Unique("deduplication window", 0, name)
		c.Require(w.First <= imagecheck.MaxCounter, "deduplication window", name, "is out of range")
		c.Require(w.First > 0 || len(w.Values) > 0, "deduplication window", name, "was never used")
	}
}

// Renumber adds base to all object numbers.
func (list Images) Renumber(base uint64) {
	for n := range list {
		list[n].Number += base
	}
}

// Load fills the windows, which their owners must have configured.
func (t *Table) Load(list Images) error {
	for n := range list {
		if w := &list[n]; !t.load(w) {
			return imagecheck.Missing("deduplication window", w.Number, "exchange, queue or list of values", w.Number)
		}
	}
	return nil
}

// load fills a window from its image. It returns false if the image is invalid.
func (t *Table) load(i *Image) bool {
	w := t.windows[i.Number]
	if w == nil {
		return false
	}
	t.sum -= w.digest()
	w.first, w.next, w.duplicates = i.First, i.First, i.Duplicates
	t.sum += w.digest()
	at := int64(0)
	for b := i.Values; len(b) > 0; {
		if len(b) < 17 {
			return false
		}
		key := Key{binary.BigEndian.Uint64(b), binary.BigEndian.Uint64(b[8:])}
		later, n := binary.Varint(b[16:])
		if n <= 0 {
			return false
		}
		at, b = at+later, b[16+n:]
		t.add(w, entry{key, at})
	}
	return true
}
