// Package producer remembers which publishes of each producer took effect, so that the state
// machine applies a retried publish only once (rule 5 in docs/internals/invariants.md).
package producer

import (
	"cmp"
	"fmt"
	"slices"
	"sort"

	"github.com/warrenmq/warren/fsm/internal/base/cowlist"
	"github.com/warrenmq/warren/fsm/internal/base/digest"
	"github.com/warrenmq/warren/fsm/internal/base/heap"
)

// Limits of a Table.
const (
	Max    = 1_000_000           // producers
	Window = 65_536              // sequences below a producer's highest whose outcomes are kept
	Idle   = 24 * 60 * 60 * 1000 // ms for which a producer is tracked after its last publish
)

const (
	// maxOutcomeRuns limits the ranges of sequences recorded for all producers together. A producer
	// that publishes in order to the same queues needs one range. Above this limit or Max,
	// the vhost that holds the most loses its least recently used producers.
	maxOutcomeRuns = 4 << 20
	// evictBatch is the maximum number of idle producers that one log entry drops.
	evictBatch = 1000
	// spareRuns is the number of unused ranges that are not worth freeing.
	spareRuns = 4
)

// Producer records which of a producer's publishes took effect and how many queues each reached, so
// that retries can be deduplicated (rule 5).
type Producer struct {
	*stored // call Table.writable before modifying

	row         int    // index in Table.rows
	sum         uint64 // derived: sum of the outcomes' digests
	hash        uint64 // contribution to Table.sum
	scope       *scope
	links       [2]struct{ previous, next *Producer } // indexed by inTable and inScope
	peak        int32                                 // the most outcomes since they were last compacted
	dirty, gone bool                                  // modified or dropped by the log entry being applied
}

// Each producer is in two rings. The sentinel's next is the least recently used producer.
const (
	inTable = iota
	inScope
)

// stored is the part of a producer that snapshots store. A record whose epoch is older than
// that of Table.rows may be shared with a snapshot, and must be copied before it is modified.
type stored struct {
	epoch    uint64
	vhost    uint64
	id       string
	highest  uint64
	outcomes []outcome // ascending and disjoint; those too old to deduplicate are dropped
	used     int64     // time of the last publish, in Unix ms
	stamp    uint64    // orders producers by last use
}

// outcome is a run of producer sequences that took effect and reached the same number of queues.
type outcome struct {
	from, to uint64
	routed   uint32
}

// Table holds all tracked producers in a least-recently-used ring. The zero value is empty, and a
// Table that is in use must not be copied. Times are in Unix ms.
type Table struct {
	LastStamp uint64 // the last stamp assigned; the owner hashes it and stores it in snapshots

	scopes   map[uint64]*scope // by vhost
	unscoped *scope            // scopes[Unscoped], which saves each publish a lookup
	bySize   heap.Heap[*scope]
	ring     Producer // sentinel of the inTable ring
	count    int
	runs     int // total number of outcomes recorded for all producers
	rows     cowlist.List[stored]
	sum      uint64
	dirty    []*Producer // producers whose hash is stale; emptied by Flush
}

// Len returns the number of producers.
func (t *Table) Len() int { return t.count }

// Sum returns the table's contribution to the state hash. Flush must follow any change first.
func (t *Table) Sum() uint64 { return t.sum }

// Verify checks, for tests, that the table's totals equal those of its producers.
func (t *Table) Verify() error {
	sum, runs := uint64(0), 0
	for _, s := range t.scopes {
		bytes := 0
		for _, p := range s.byID {
			sum, runs = sum+p.digest(), runs+len(p.outcomes)
			bytes += producerBytes + runBytes*len(p.outcomes)
		}
		if bytes != s.bytes || s.Before(t.bySize[0]) {
			return fmt.Errorf("the producers of vhost %d take %d bytes, but the table tracks %d, and %d as the most",
				s.vhost, bytes, s.bytes, t.bySize[0].bytes)
		}
	}
	if sum != t.sum || runs != t.runs {
		return fmt.Errorf("the producers have sum %x and %d runs, but the table tracks %x and %d", sum, runs, t.sum, t.runs)
	}
	return nil
}

// writable copies p's record if a snapshot may share it.
func (t *Table) writable(p *Producer) {
	if p.epoch == t.rows.Epoch() {
		return
	}
	copied := *p.stored
	copied.epoch, copied.outcomes = t.rows.Epoch(), slices.Clone(p.outcomes)
	p.stored = &copied
	t.rows.Set(p.row, &copied)
}

func (o outcome) digest() uint64 {
	return digest.Mix(digest.Mix(digest.Mix(digest.SeedOutcome, o.from), o.to), uint64(o.routed))
}

func (p *Producer) digest() uint64 {
	h := digest.String(digest.SeedProducer, p.id)
	if p.vhost != Unscoped {
		h = digest.Mix(h, p.vhost)
	}
	return digest.Mix(digest.Mix(digest.Mix(digest.Mix(h, p.highest), uint64(p.used)), p.stamp), p.sum)
}

// TooOld reports whether sequence is below the deduplication window of a producer with the given
// highest sequence.
func TooOld(highest, sequence uint64) bool {
	return highest >= Window && sequence < highest-Window
}

// find returns the index of the first range in p.outcomes that ends at or after sequence.
func (p *Producer) find(sequence uint64) int {
	n := len(p.outcomes)
	if n == 0 || p.outcomes[n-1].to < sequence {
		return n
	}
	return sort.Search(n, func(i int) bool { return p.outcomes[i].to >= sequence })
}

func (p *Producer) outcome(sequence uint64) (routed uint32, ok bool) {
	at := p.find(sequence)
	if at == len(p.outcomes) || p.outcomes[at].from > sequence {
		return 0, false
	}
	return p.outcomes[at].routed, true
}

// record notes that the publish with this sequence took effect, and returns the change in
// len(p.outcomes). The sequence must be new and within the deduplication window.
func (p *Producer) record(sequence uint64, routed uint32) int {
	before := len(p.outcomes)
	at := p.find(sequence)
	joinsLeft := at > 0 && p.outcomes[at-1].to+1 == sequence && p.outcomes[at-1].routed == routed
	joinsRight := at < before && p.outcomes[at].from == sequence+1 && p.outcomes[at].routed == routed
	switch {
	case joinsLeft && joinsRight:
		p.sum -= p.outcomes[at-1].digest() + p.outcomes[at].digest()
		p.outcomes[at-1].to = p.outcomes[at].to
		p.outcomes = append(p.outcomes[:at], p.outcomes[at+1:]...)
		p.sum += p.outcomes[at-1].digest()
	case joinsLeft:
		p.sum -= p.outcomes[at-1].digest()
		p.outcomes[at-1].to = sequence
		p.sum += p.outcomes[at-1].digest()
	case joinsRight:
		p.sum -= p.outcomes[at].digest()
		p.outcomes[at].from = sequence
		p.sum += p.outcomes[at].digest()
	default:
		p.outcomes = append(p.outcomes, outcome{})
		copy(p.outcomes[at+1:], p.outcomes[at:])
		p.outcomes[at] = outcome{from: sequence, to: sequence, routed: routed}
		p.sum += p.outcomes[at].digest()
	}
	p.highest = max(p.highest, sequence)
	drop := 0
	for drop < len(p.outcomes) && TooOld(p.highest, p.outcomes[drop].to) {
		p.sum -= p.outcomes[drop].digest()
		drop++
	}
	p.outcomes = p.outcomes[drop:]
	// Free an array that is mostly unused, because only the outcomes count towards the limits.
	if p.peak = max(p.peak, int32(before)); int(p.peak) > 2*len(p.outcomes)+spareRuns {
		p.outcomes, p.peak = slices.Clone(p.outcomes), 0
	}
	return len(p.outcomes) - before
}

// insert adds p as the most recently used producer and computes its derived fields.
func (t *Table) insert(p *Producer) {
	p.sum = 0
	for _, o := range p.outcomes {
		p.sum += o.digest()
	}
	p.scope = t.openScope(p.vhost)
	p.scope.byID[p.id] = p
	p.epoch = t.rows.Epoch()
	p.row = t.rows.Add(p.stored)
	t.account(p.scope, 1, len(p.outcomes))
	t.link(p)
	p.hash = p.digest()
	t.sum += p.hash
}

func (t *Table) link(p *Producer) {
	for in, ring := range [...]*Producer{inTable: &t.ring, inScope: &p.scope.ring} {
		last := cmp.Or(ring.links[in].previous, ring)
		p.links[in].previous, p.links[in].next = last, ring
		last.links[in].next, ring.links[in].previous = p, p
	}
}

func (p *Producer) unlink() {
	for in, l := range p.links {
		l.previous.links[in].next, l.next.links[in].previous = l.next, l.previous
	}
}

// oldest returns the least recently used producer, or nil.
func (t *Table) oldest() *Producer {
	if t.count == 0 {
		return nil
	}
	return t.ring.links[inTable].next
}

// Touch marks the vhost's producer, if it has one, as the most recently used.
func (t *Table) Touch(h History, now int64) {
	p := h.own
	if p == nil {
		return
	}
	t.writable(p)
	if p.links[inTable].next != &t.ring {
		p.unlink()
		t.link(p)
		t.LastStamp++
		p.stamp = t.LastStamp
	}
	p.used = now
	if !p.dirty {
		p.dirty = true
		t.dirty = append(t.dirty, p)
	}
}

// Record records that a producer's publish took effect. h is the result of Find(vhost, id).
func (t *Table) Record(h History, vhost uint64, id []byte, sequence uint64, routed uint32, now int64) {
	p := h.own
	if p == nil {
		t.LastStamp++
		p = &Producer{stored: &stored{vhost: vhost, id: string(id), stamp: t.LastStamp, used: now}}
		t.insert(p)
	}
	t.writable(p)
	if runs := p.record(sequence, routed); runs != 0 {
		t.account(p.scope, 0, runs)
	}
	t.Touch(History{own: p}, now)
	for t.count > Max || t.runs > maxOutcomeRuns && t.count > 1 {
		t.drop(t.bySize[0].oldest())
	}
}

func (t *Table) drop(p *Producer) {
	p.unlink()
	p.gone = true
	delete(p.scope.byID, p.id)
	if moved := t.rows.Remove(p.row); moved != nil {
		t.scopes[moved.vhost].byID[moved.id].row = p.row
	}
	t.account(p.scope, -1, -len(p.outcomes))
	t.sum -= p.hash
}

// DropIdle drops a batch of producers that have been idle for Idle.
func (t *Table) DropIdle(now int64) {
	for range evictBatch {
		p := t.oldest()
		if p == nil || p.used > now-Idle {
			return
		}
		t.drop(p)
	}
}

// Flush updates Sum for the producers that were modified since the last call.
func (t *Table) Flush() {
	for _, p := range t.dirty {
		p.dirty = false
		if !p.gone {
			t.sum += p.digest() - p.hash
			p.hash = p.digest()
		}
	}
	clear(t.dirty)
	t.dirty = t.dirty[:0]
}
