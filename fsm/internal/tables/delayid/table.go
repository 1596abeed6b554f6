// Package delayid finds delayed messages by the IDs that their publishers gave them. Its limits and
// rules decide replicated state, and may change only with a feature level. The caller synchronizes
// access.
package delayid

import (
	"cmp"
	"slices"

	"github.com/warrenmq/warren/fsm/internal/base/cowlist"
	"github.com/warrenmq/warren/fsm/internal/base/digest"
)

const (
	// Max is the number of IDs in a cluster, whatever its memory. Each copy of a message counts.
	Max = 4 << 20
	// EntryBytes is the estimated memory of an ID.
	EntryBytes = 160
)

// Scope is the exchange within which IDs are unique. It is known by name, and need not exist.
type Scope struct {
	Vhost    uint64
	Exchange string
}

// Place is where a copy of a message waits.
type Place struct{ Queue, Sequence uint64 }

// entry is the ID of one copy. Views read only id, origin and sequence, which are immutable.
type entry struct {
	id             ID
	origin         Origin
	sequence       uint64
	partition      *partition
	row            int    // index in partition.rows
	previous, next *entry // the other copies, in no order
}

func (e *entry) hash() uint64 {
	h := digest.Bytes(digest.Mix(digest.Mix(digest.SeedDelayID, e.partition.queue), e.sequence), e.id[:])
	if e.origin != 0 {
		h = digest.Mix(h, uint64(e.origin))
	}
	return h
}

// scope holds the IDs of one Scope. It is never empty.
type scope struct {
	Scope
	byID       map[ID]*entry // the first copy
	partitions int
}

// partition holds the IDs of one delay queue. It is never empty.
type partition struct {
	queue      uint64
	scope      *scope
	bySequence map[uint64]*entry
	rows       cowlist.List[entry]
	sum        uint64
}

// Table holds the IDs of all delay queues. The zero value is empty.
type Table struct {
	// Limit is the number of IDs that the cluster's memory allows, or 0 until the leader has set it.
	Limit uint32

	scopes  map[Scope]*scope
	queues  map[uint64]*partition
	inVhost map[uint64]int
	count   int
	sum     uint64
}

// Sum returns the table's contribution to the state hash, which is 0 for the zero value.
func (t *Table) Sum() uint64 {
	if t.Limit == 0 {
		return t.sum
	}
	return t.sum + digest.Mix(digest.SeedDelayID, uint64(t.Limit))
}

// Len returns the number of IDs.
func (t *Table) Len() int { return t.count }

// Capacity returns the number of IDs beyond which a new one is refused.
func (t *Table) Capacity() int { return int(min(cmp.Or(t.Limit, Max), Max)) }

// Bytes returns the estimated memory of the table.
func (t *Table) Bytes() uint64 { return uint64(t.count) * EntryBytes }

// VhostBytes returns the part of Bytes that belongs to a vhost.
func (t *Table) VhostBytes(vhost uint64) uint64 { return uint64(t.inVhost[vhost]) * EntryBytes }

// Find returns the copies of the message that has an ID, in ascending order of queue, and its Origin.
func (t *Table) Find(in Scope, id ID) (copies []Place, origin Origin) {
	if s := t.scopes[in]; s != nil {
		for e := s.byID[id]; e != nil; e = e.next {
			copies, origin = append(copies, Place{e.partition.queue, e.sequence}), max(origin, e.origin)
		}
	}
	slices.SortFunc(copies, func(a, b Place) int { return cmp.Compare(a.Queue, b.Queue) })
	return copies, origin
}

// Claim reports whether a new message gets an ID, and returns the copies that it then replaces. An ID
// that was copied from a due message replaces only another message that copied it from the same one.
func (t *Table) Claim(in Scope, id ID, origin Origin) (replaced []Place, ok bool) {
	replaced, current := t.Find(in, id)
	if len(replaced) > 0 && origin != 0 && origin != current {
		return nil, false
	}
	return replaced, true
}

// At returns the ID of a message and its Origin, if it has an ID.
func (t *Table) At(at Place) (id ID, origin Origin, ok bool) {
	if p := t.queues[at.Queue]; p != nil && p.bySequence[at.Sequence] != nil {
		e := p.bySequence[at.Sequence]
		return e.id, e.origin, true
	}
	return id, 0, false
}

// Put gives an ID to a copy that has none, regardless of limits. All copies in a queue have the same
// Scope.
func (t *Table) Put(in Scope, at Place, id ID, origin Origin) {
	p := t.partitionOf(in, at.Queue)
	e := &entry{id: id, origin: origin, sequence: at.Sequence, partition: p, next: p.scope.byID[id]}
	if e.next != nil {
		e.next.previous = e
	}
	p.scope.byID[id], p.bySequence[at.Sequence], e.row = e, e, p.rows.Add(e)
	t.add(p, 1, e.hash())
}

func (t *Table) partitionOf(in Scope, queue uint64) *partition {
	if t.queues == nil {
		t.scopes, t.queues, t.inVhost = map[Scope]*scope{}, map[uint64]*partition{}, map[uint64]int{}
	}
	if t.queues[queue] == nil {
		if t.scopes[in] == nil {
			t.scopes[in] = &scope{Scope: in, byID: map[ID]*entry{}}
		}
		t.scopes[in].partitions++
		t.queues[queue] = &partition{queue: queue, scope: t.scopes[in], bySequence: map[uint64]*entry{}}
	}
	return t.queues[queue]
}

// Remove removes the ID of a copy, if it has one.
func (t *Table) Remove(at Place) {
	p := t.queues[at.Queue]
	if p == nil || p.bySequence[at.Sequence] == nil {
		return
	}
	e := p.bySequence[at.Sequence]
	p.scope.unlink(e)
	delete(p.bySequence, e.sequence)
	if moved := p.rows.Remove(e.row); moved != nil {
		moved.row = e.row
	}
	t.add(p, -1, -e.hash())
	if p.rows.Len() == 0 {
		t.DeleteQueue(at.Queue)
	}
}

func (s *scope) unlink(e *entry) {
	if e.next != nil {
		e.next.previous = e.previous
	}
	switch {
	case e.previous != nil:
		e.previous.next = e.next
	case e.next != nil:
		s.byID[e.id] = e.next
	default:
		delete(s.byID, e.id)
	}
}

// DeleteQueue removes the IDs of a queue. That takes constant time if no other queue shares their Scope.
func (t *Table) DeleteQueue(queue uint64) {
	p := t.queues[queue]
	if p == nil {
		return
	}
	t.add(p, -p.rows.Len(), -p.sum)
	delete(t.queues, queue)
	p.scope.partitions--
	if p.scope.partitions == 0 {
		delete(t.scopes, p.scope.Scope)
		return
	}
	for _, e := range p.bySequence {
		p.scope.unlink(e)
	}
}

// add updates the totals.
func (t *Table) add(p *partition, count int, hash uint64) {
	p.sum, t.sum, t.count = p.sum+hash, t.sum+hash, t.count+count
	vhost := p.scope.Vhost
	t.inVhost[vhost] += count
	if t.inVhost[vhost] == 0 {
		delete(t.inVhost, vhost)
	}
}
