package fsm

import (
	"slices"
	"sort"

	"github.com/warrenmq/warren/fsm/internal/cowlist"
	"github.com/warrenmq/warren/fsm/internal/digest"
)

// Limits of the deduplication of publishes (rule 5).
const (
	MaxProducers   = 1_000_000
	ProducerWindow = 65_536
)

// ProducerIdle is how long a producer is tracked after its last publish, in ms.
const ProducerIdle = 24 * 60 * 60 * 1000

const (
	// maxOutcomeRuns limits the ranges of sequences recorded for all producers together. A producer
	// that publishes in order to the same queues needs one range. Above this limit or MaxProducers,
	// the least recently used producers are dropped.
	maxOutcomeRuns = 4 << 20
	// producerEvictBatch is the maximum number of idle producers that one log entry drops.
	producerEvictBatch = 1000
)

// producer records which of a producer's publishes took effect and how many queues each reached, so
// that retries can be deduplicated (rule 5).
type producer struct {
	*producerRecord // call producers.writable before modifying

	row            int    // index in producers.rows
	sum            uint64 // derived: sum of the outcomes' digests
	hash           uint64 // contribution to state.sum
	previous, next *producer
	dirty, gone    bool // modified or dropped by the log entry being applied
}

// producerRecord is the part of a producer that snapshots store. A record whose epoch is older than
// that of producers.rows may be shared with a snapshot, and must be copied before it is modified.
type producerRecord struct {
	epoch    uint64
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

// producers holds all tracked producers in a least-recently-used ring.
type producers struct {
	byID map[string]*producer
	ring producer // sentinel; ring.next is the least recently used
	runs int      // total number of outcomes recorded for all producers
	rows cowlist.List[producerRecord]
}

// writable copies p's record if a snapshot may share it.
func (ps *producers) writable(p *producer) {
	if p.epoch == ps.rows.Epoch() {
		return
	}
	copied := *p.producerRecord
	copied.epoch, copied.outcomes = ps.rows.Epoch(), slices.Clone(p.outcomes)
	p.producerRecord = &copied
	ps.rows.Set(p.row, &copied)
}

func (o outcome) digest() uint64 {
	return digest.Mix(digest.Mix(digest.Mix(digest.SeedOutcome, o.from), o.to), uint64(o.routed))
}

func (p *producer) digest() uint64 {
	h := digest.String(digest.SeedProducer, p.id)
	return digest.Mix(digest.Mix(digest.Mix(digest.Mix(h, p.highest), uint64(p.used)), p.stamp), p.sum)
}

// tooOld reports whether sequence is below the deduplication window of a producer with the given
// highest sequence.
func tooOld(highest, sequence uint64) bool {
	return highest >= ProducerWindow && sequence < highest-ProducerWindow
}

// find returns the index of the first range in p.outcomes that ends at or after sequence.
func (p *producer) find(sequence uint64) int {
	n := len(p.outcomes)
	if n == 0 || p.outcomes[n-1].to < sequence {
		return n
	}
	return sort.Search(n, func(i int) bool { return p.outcomes[i].to >= sequence })
}

// outcome returns the number of queues that the publish with this sequence reached. ok is false if
// that publish has not taken effect.
func (p *producer) outcome(sequence uint64) (routed uint32, ok bool) {
	at := p.find(sequence)
	if at == len(p.outcomes) || p.outcomes[at].from > sequence {
		return 0, false
	}
	return p.outcomes[at].routed, true
}

// record notes that the publish with this sequence took effect, and returns the change in
// len(p.outcomes). The sequence must be new and within the deduplication window.
func (p *producer) record(sequence uint64, routed uint32) int {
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
	for drop < len(p.outcomes) && tooOld(p.highest, p.outcomes[drop].to) {
		p.sum -= p.outcomes[drop].digest()
		drop++
	}
	p.outcomes = p.outcomes[drop:]
	return len(p.outcomes) - before
}

// insertProducer adds p as the most recently used producer and computes its derived fields.
func (s *state) insertProducer(p *producer) {
	ps := &s.producers
	p.sum = 0
	for _, o := range p.outcomes {
		p.sum += o.digest()
	}
	ps.byID[p.id] = p
	p.epoch = ps.rows.Epoch()
	p.row = ps.rows.Add(p.producerRecord)
	ps.runs += len(p.outcomes)
	ps.link(p)
	p.hash = p.digest()
	s.sum += p.hash
}

func (ps *producers) link(p *producer) {
	if ps.ring.next == nil {
		ps.ring.next, ps.ring.previous = &ps.ring, &ps.ring
	}
	p.previous, p.next = ps.ring.previous, &ps.ring
	p.previous.next, p.next.previous = p, p
}

func (p *producer) unlink() { p.previous.next, p.next.previous = p.next, p.previous }

// oldest returns the least recently used producer, or nil.
func (ps *producers) oldest() *producer {
	if len(ps.byID) == 0 {
		return nil
	}
	return ps.ring.next
}

// touchProducer marks p as the most recently used producer.
func (s *state) touchProducer(p *producer) {
	s.producers.writable(p)
	if p.next != &s.producers.ring {
		p.unlink()
		s.producers.link(p)
		s.lastStamp++
		p.stamp = s.lastStamp
	}
	p.used = s.clock
	if !p.dirty {
		p.dirty = true
		s.dirtyProducers = append(s.dirtyProducers, p)
	}
}

// recordPublish records that a producer's publish took effect. p is nil for a new producer.
func (s *state) recordPublish(p *producer, id []byte, sequence uint64, routed uint32) {
	if p == nil {
		s.lastStamp++
		p = &producer{producerRecord: &producerRecord{id: string(id), stamp: s.lastStamp, used: s.clock}}
		s.insertProducer(p)
	}
	s.producers.writable(p)
	s.producers.runs += p.record(sequence, routed)
	s.touchProducer(p)
	for len(s.producers.byID) > MaxProducers || s.producers.runs > maxOutcomeRuns && len(s.producers.byID) > 1 {
		s.dropProducer(s.producers.oldest())
	}
}

func (s *state) dropProducer(p *producer) {
	p.unlink()
	p.gone = true
	delete(s.producers.byID, p.id)
	if moved := s.producers.rows.Remove(p.row); moved != nil {
		s.producers.byID[moved.id].row = p.row
	}
	s.producers.runs -= len(p.outcomes)
	s.sum -= p.hash
}

// dropIdleProducers drops a batch of producers that have been idle for ProducerIdle.
func (s *state) dropIdleProducers() {
	for range producerEvictBatch {
		p := s.producers.oldest()
		if p == nil || p.used > s.clock-ProducerIdle {
			return
		}
		s.dropProducer(p)
	}
}

// hasTakenEffect reports whether p repeats a sequence that its producer has already published (rule
// 5).
func (s *state) hasTakenEffect(p *Publish) bool {
	known := s.producers.byID[string(p.Producer)]
	if known == nil {
		return false
	}
	_, duplicate := known.outcome(p.Sequence)
	return duplicate
}
