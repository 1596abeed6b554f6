package ledger

import (
	"encoding/binary"
	"math/bits"
	"sync"
)

// StampBytes is the encoded size of a Stamp.
const StampBytes = 32

// Stamp identifies a message. It is stored at the start of the body.
type Stamp struct {
	Run       uint64 // distinguishes this run's messages from leftovers of earlier runs
	Publisher uint64 // publisher index, starting at 0
	Sequence  uint64 // per-publisher sequence number, starting at 0
	Sent      int64  // send time, in nanoseconds since the start of the run
}

// Put writes the stamp to the first StampBytes of a body.
func (s Stamp) Put(body []byte) {
	binary.LittleEndian.PutUint64(body, s.Run)
	binary.LittleEndian.PutUint64(body[8:], s.Publisher)
	binary.LittleEndian.PutUint64(body[16:], s.Sequence)
	binary.LittleEndian.PutUint64(body[24:], uint64(s.Sent))
}

// Read decodes the stamp of a body. It returns false if the body is too short.
func Read(body []byte) (Stamp, bool) {
	if len(body) < StampBytes {
		return Stamp{}, false
	}
	return Stamp{binary.LittleEndian.Uint64(body), binary.LittleEndian.Uint64(body[8:]), binary.LittleEndian.Uint64(body[16:]),
		int64(binary.LittleEndian.Uint64(body[24:]))}, true
}

// Ledger records the confirms and deliveries of one run. It is safe for concurrent use.
type Ledger struct {
	run    uint64
	tracks []track
}

// maxSequence limits the memory that a bogus stamp can allocate to 128 MiB per publisher.
const maxSequence = 1 << 30

type track struct {
	mu                   sync.Mutex // guards the fields below
	confirmed, delivered bitset
	totals               Totals
}

// Totals holds the message counts of a run.
type Totals struct {
	Confirmed  uint64 // distinct messages confirmed
	Delivered  uint64 // distinct messages delivered
	Duplicated uint64 // repeated deliveries of a message
	Unmarked   uint64 // repeated deliveries without the redelivered flag
	Lost       uint64 // messages confirmed but not delivered
}

// New returns an empty ledger for the given run ID and number of publishers.
func New(run uint64, publishers int) *Ledger {
	return &Ledger{run: run, tracks: make([]track, publishers)}
}

// Confirmed records a publisher confirm.
func (l *Ledger) Confirmed(publisher, sequence uint64) {
	t := &l.tracks[publisher]
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.confirmed.add(sequence) {
		t.totals.Confirmed++
	}
}

// Delivered records a delivery. It returns false if the message does not belong to this run.
func (l *Ledger) Delivered(s Stamp, redelivered bool) bool {
	if s.Run != l.run || s.Publisher >= uint64(len(l.tracks)) || s.Sequence >= maxSequence {
		return false
	}
	t := &l.tracks[s.Publisher]
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.delivered.add(s.Sequence) {
		t.totals.Delivered++
		return true
	}
	t.totals.Duplicated++
	if !redelivered {
		t.totals.Unmarked++
	}
	return true
}

// Totals returns the counts summed over all publishers.
func (l *Ledger) Totals() Totals {
	var sum Totals
	for i := range l.tracks {
		t := &l.tracks[i]
		t.mu.Lock()
		sum.Confirmed += t.totals.Confirmed
		sum.Delivered += t.totals.Delivered
		sum.Duplicated += t.totals.Duplicated
		sum.Unmarked += t.totals.Unmarked
		sum.Lost += t.confirmed.countMissingFrom(&t.delivered)
		t.mu.Unlock()
	}
	return sum
}

// bitset is a growable set of small integers.
type bitset struct{ words []uint64 }

func (s *bitset) add(n uint64) (added bool) {
	word, bit := n/64, uint64(1)<<(n%64)
	for uint64(len(s.words)) <= word {
		s.words = append(s.words, 0)
	}
	added = s.words[word]&bit == 0
	s.words[word] |= bit
	return added
}

// countMissingFrom returns the number of elements of s that are not in other.
func (s *bitset) countMissingFrom(other *bitset) (n uint64) {
	for i, word := range s.words {
		if i < len(other.words) {
			word &^= other.words[i]
		}
		n += uint64(bits.OnesCount64(word))
	}
	return n
}
