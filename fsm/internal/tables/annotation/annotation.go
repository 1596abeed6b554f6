// Package annotation holds the headers that consumers add to the queued copy of a message, whose
// stored content is immutable and may be shared. Its limits and rules decide replicated state, and
// may change only with a feature level. The caller synchronizes access.
package annotation

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/warrenmq/warren/fsm/internal/base/cowlist"
	"github.com/warrenmq/warren/fsm/internal/base/digest"
)

// Limits, in bytes.
const (
	MaxMessageBytes = 4 << 10
	maxClusterBytes = 64 << 20
	maxVhostBytes   = maxClusterBytes / 2
	entryBytes      = 256 // what an entry counts towards the totals besides its fields
	// maxMetadataBytes keeps the properties within one frame, with space for the x-death headers.
	maxMetadataBytes = 131_052 - 4096
)

// Key identifies a message in a queue.
type Key struct{ Queue, Sequence uint64 }

// entry is immutable except for row, which views do not read.
type entry struct {
	Key
	vhost  uint64
	fields []byte
	hash   uint64
	row    int // index in Table.rows
}

func (e *entry) size() int { return entryBytes + len(e.fields) }

// Table holds the annotations of all queues. The zero value is empty.
type Table struct {
	entries    map[Key]*entry
	rows       cowlist.List[entry]
	vhostBytes map[uint64]int
	bytes      int
	sum        uint64
}

// Sum returns the table's contribution to the state hash, which is 0 if it is empty.
func (t *Table) Sum() uint64 { return t.sum }

// Bytes returns the estimated memory of the table.
func (t *Table) Bytes() uint64 { return uint64(t.bytes) }

// Get returns the annotations of a message, or nil. They are never modified.
func (t *Table) Get(k Key) []byte {
	if e := t.entries[k]; e != nil {
		return e.fields
	}
	return nil
}

// Put replaces the annotations of a message with a result of Merge, or returns an error that names
// the exceeded limit. metadata is the size of the stored message without its body.
func (t *Table) Put(vhost uint64, k Key, fields []byte, metadata int) error {
	e := &entry{Key: k, vhost: vhost, fields: fields}
	growth := e.size()
	if old := t.entries[k]; old != nil {
		growth -= old.size()
	}
	switch {
	case len(fields) > MaxMessageBytes:
		return fmt.Errorf("annotations exceed the limit of %d bytes per message", MaxMessageBytes)
	case metadata+len(fields) > maxMetadataBytes:
		return fmt.Errorf("properties and annotations together exceed the limit of %d bytes", maxMetadataBytes)
	case t.vhostBytes[vhost]+growth > maxVhostBytes:
		return fmt.Errorf("annotations exceed the limit of %d MiB per vhost: consume annotated messages", maxVhostBytes>>20)
	case t.bytes+growth > maxClusterBytes:
		return fmt.Errorf("annotations exceed the limit of %d MiB per cluster: consume annotated messages", maxClusterBytes>>20)
	}
	t.Remove(k)
	if t.entries == nil {
		t.entries, t.vhostBytes = map[Key]*entry{}, map[uint64]int{}
	}
	e.hash = digest.Bytes(digest.Mix(digest.Mix(digest.SeedAnnotation, k.Queue), k.Sequence), fields)
	t.entries[k], e.row = e, t.rows.Add(e)
	t.vhostBytes[vhost] += e.size()
	t.bytes += e.size()
	t.sum += e.hash
	return nil
}

// Remove removes the annotations of a message, if it has any.
func (t *Table) Remove(k Key) {
	e := t.entries[k]
	if e == nil {
		return
	}
	delete(t.entries, k)
	if len(t.entries) == 0 {
		*t = Table{} // maps do not shrink
		return
	}
	if moved := t.rows.Remove(e.row); moved != nil {
		moved.row = e.row
	}
	t.vhostBytes[e.vhost] -= e.size()
	if t.vhostBytes[e.vhost] == 0 {
		delete(t.vhostBytes, e.vhost)
	}
	t.bytes -= e.size()
	t.sum -= e.hash
}

// View is a Table at one point in time. Any goroutine may read it without a lock.
type View struct{ rows cowlist.View[entry] }

// View captures the table without visiting its entries.
func (t *Table) View() View { return View{t.rows.View()} }

// Image is one message's annotations in a snapshot. Its encoded fields never change.
type Image struct {
	Queue, Sequence uint64
	Fields          []byte
}

// Images returns the entries by queue and sequence.
func (v View) Images() []Image {
	list := make([]Image, 0, v.rows.Len())
	for e := range v.rows.All {
		list = append(list, Image{Queue: e.Queue, Sequence: e.Sequence, Fields: e.fields})
	}
	slices.SortFunc(list, func(a, b Image) int {
		return cmp.Or(cmp.Compare(a.Queue, b.Queue), cmp.Compare(a.Sequence, b.Sequence))
	})
	return list
}
