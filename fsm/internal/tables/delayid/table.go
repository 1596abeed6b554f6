// Package delayid finds delayed messages by the IDs that their publishers gave them. Its limits and
// rules decide replicated state, and may change only with a feature level. The caller synchronizes
// access.
package delayid

import (
	"cmp"
	"encoding/binary"
	"maps"
	"slices"

	"github.com/warrenmq/warren/fsm/internal/base/cowlist"
	"github.com/warrenmq/warren/fsm/internal/base/digest"
)

const (
	// Max is the number of IDs in a cluster.
	Max = 4 << 20
	// EntryBytes is the memory of an ID, including its copy during a snapshot.
	EntryBytes = 160
)

// entry is immutable except for row, which views do not read.
type entry struct {
	id       ID
	sequence uint64
	row      int // index in partition.rows
}

func (e *entry) hash(queue uint64) uint64 {
	return digest.Bytes(digest.Mix(digest.Mix(digest.SeedDelayID, queue), e.sequence), e.id[:])
}

// partition holds the IDs of one delay queue. It is never empty.
type partition struct {
	vhost      uint64
	byID       map[ID]*entry
	bySequence map[uint64]*entry
	rows       cowlist.List[entry]
	sum        uint64
}

// Table holds the IDs of all delay queues. The zero value is empty.
type Table struct {
	queues  map[uint64]*partition
	inVhost map[uint64]int
	count   int
	sum     uint64
}

// Sum returns the table's contribution to the state hash, which is 0 if it is empty.
func (t *Table) Sum() uint64 { return t.sum }

// Len returns the number of IDs.
func (t *Table) Len() int { return t.count }

// Bytes returns the estimated memory of the table.
func (t *Table) Bytes() uint64 { return uint64(t.count) * EntryBytes }

// VhostBytes returns the part of Bytes that belongs to a vhost.
func (t *Table) VhostBytes(vhost uint64) uint64 { return uint64(t.inVhost[vhost]) * EntryBytes }

// Find returns the sequence of the message that has an ID, or 0.
func (t *Table) Find(queue uint64, id ID) uint64 {
	if p := t.queues[queue]; p != nil && p.byID[id] != nil {
		return p.byID[id].sequence
	}
	return 0
}

// At returns the ID of a message, if it has one.
func (t *Table) At(queue, sequence uint64) (id ID, ok bool) {
	if p := t.queues[queue]; p != nil && p.bySequence[sequence] != nil {
		return p.bySequence[sequence].id, true
	}
	return id, false
}

// Put gives an ID to a message that has none, regardless of limits. It returns the sequence of the
// message that had the ID before, or 0.
func (t *Table) Put(vhost, queue, sequence uint64, id ID) (previous uint64) {
	if t.queues == nil {
		t.queues, t.inVhost = map[uint64]*partition{}, map[uint64]int{}
	}
	p := t.queues[queue]
	if p == nil {
		p = &partition{vhost: vhost, byID: map[ID]*entry{}, bySequence: map[uint64]*entry{}}
		t.queues[queue] = p
	}
	if old := p.byID[id]; old != nil {
		previous = old.sequence
		t.remove(p, queue, old)
	}
	e := &entry{id: id, sequence: sequence}
	p.byID[id], p.bySequence[sequence], e.row = e, e, p.rows.Add(e)
	t.add(p, 1, e.hash(queue))
	return previous
}

// Remove removes the ID of a message, if it has one.
func (t *Table) Remove(queue, sequence uint64) {
	if p := t.queues[queue]; p != nil && p.bySequence[sequence] != nil {
		t.remove(p, queue, p.bySequence[sequence])
		if p.rows.Len() == 0 {
			delete(t.queues, queue)
		}
	}
}

// DeleteQueue removes the IDs of a queue in constant time.
func (t *Table) DeleteQueue(queue uint64) {
	if p := t.queues[queue]; p != nil {
		t.add(p, -p.rows.Len(), -p.sum)
		delete(t.queues, queue)
	}
}

func (t *Table) remove(p *partition, queue uint64, e *entry) {
	delete(p.byID, e.id)
	delete(p.bySequence, e.sequence)
	if moved := p.rows.Remove(e.row); moved != nil {
		moved.row = e.row
	}
	t.add(p, -1, -e.hash(queue))
}

// add updates the totals.
func (t *Table) add(p *partition, count int, hash uint64) {
	p.sum, t.sum, t.count = p.sum+hash, t.sum+hash, t.count+count
	if t.inVhost[p.vhost] += count; t.inVhost[p.vhost] == 0 {
		delete(t.inVhost, p.vhost)
	}
}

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
	//lint:ignore U1000 msgpack reads its tag
	_msgpack struct{} `msgpack:",as_array"`

	Queue   uint64
	Entries []byte // each a big-endian sequence and an ID, in ascending order of sequence
}

const encodedBytes = 8 + len(ID{})

// Images returns the IDs in ascending order of queue.
func (v View) Images() (list []Image) {
	for _, queue := range slices.Sorted(maps.Keys(v)) {
		entries := slices.SortedFunc(v[queue].All, func(a, b *entry) int { return cmp.Compare(a.sequence, b.sequence) })
		b := make([]byte, 0, len(entries)*encodedBytes)
		for _, e := range entries {
			b = append(binary.BigEndian.AppendUint64(b, e.sequence), e.id[:]...)
		}
		list = append(list, Image{Queue: queue, Entries: b})
	}
	return list
}

// All yields the sequence and the ID of each complete entry.
func (i *Image) All(yield func(uint64, ID) bool) {
	for b := i.Entries; len(b) >= encodedBytes && yield(binary.BigEndian.Uint64(b), ID(b[8:])); {
		b = b[encodedBytes:]
	}
}

// Load adds the IDs of a queue in a vhost. It reports whether the image is valid, and the first of
// its queue.
func (t *Table) Load(vhost uint64, i *Image) bool {
	if t.queues[i.Queue] != nil || len(i.Entries)%encodedBytes != 0 || t.count+len(i.Entries)/encodedBytes > Max {
		return false
	}
	last := uint64(0)
	for sequence, id := range i.All {
		if sequence <= last || t.Put(vhost, i.Queue, sequence, id) != 0 {
			return false
		}
		last = sequence
	}
	return last > 0
}
