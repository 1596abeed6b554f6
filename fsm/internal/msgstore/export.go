package msgstore

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"

	"github.com/warrenmq/warren/fsm/store"
)

// A portable message is a message with everything needed to put it into another cluster's queue:
// its mutable slot state (uvarint), its retry time (varint), and its record frame.

// maxSequence bounds the sequences of an imported queue, so that they never overflow.
const maxSequence = 1 << 62

// Limits bounds the fields of a portable message.
type Limits struct {
	Properties, Body int // bytes
	Name             int // bytes of the exchange name and of the routing key; 0 for no limit
	Deaths           uint8
}

// maxRecordOverhead exceeds the size of a record frame without its properties and body.
const maxRecordOverhead = 128 + 2*math.MaxUint16

// recordHeadBytes is enough of a record frame for store.Claims.
const recordHeadBytes = 64

func (l Limits) frame() int64 { return int64(maxRecordOverhead + l.Properties + l.Body) }

// Totals summarizes a queue's messages for the state hash. As in a manifest, trashed ones count as live.
type Totals struct{ Last, Live, Dying, Sum uint64 }

// Totals returns the queue's totals.
func (q *Queue) Totals() Totals {
	if t := q.trash; t != nil {
		return Totals{q.last, q.count + t.count, q.dying.count, q.sum + t.sum}
	}
	return Totals{q.last, q.count, q.dying.count, q.sum}
}

// DigestWith returns what Digest would if the queue's messages had the totals t.
func (q *Queue) DigestWith(h uint64, t Totals) uint64 {
	return (&Queue{arrivals: q.arrivals, last: t.Last, count: t.Live, sum: t.Sum}).Digest(h)
}

// TotalsOf returns the totals that a manifest entry declares.
func TotalsOf(q *store.Queue) Totals {
	t := Totals{Last: q.Last, Live: q.Count, Sum: q.Sum}
	for _, c := range q.Changes {
		if c.State&slotDying != 0 {
			t.Live, t.Dying = t.Live-1, t.Dying+1
		}
	}
	return t
}

// portable is a decoded portable message. Its record aliases the encoding.
type portable struct {
	store.Record
	state     uint32 // the whole slot state
	notBefore int64
}

// decode reads and validates the message at the start of b, and returns the rest of b. last is the
// highest sequence of its queue.
func (p *portable) decode(b []byte, last uint64, limits Limits) (rest []byte, err error) {
	state, n := binary.Uvarint(b)
	notBefore, k := binary.Varint(b[max(n, 0):])
	if n <= 0 || k <= 0 || state > math.MaxUint32 {
		return nil, errors.New("a message has a malformed header")
	}
	size, problem := store.DecodeFrame(b[n+k:], &p.Record)
	if problem != "" {
		return nil, errors.New(problem)
	}
	p.state, p.notBefore = uint32(state)|fixedState(p.Priority, p.Transient), notBefore
	switch {
	case p.Sequence == 0 || p.Sequence > last || last > maxSequence:
		problem = "is outside its queue"
	case state&slotFixed != 0 || !validState(uint32(state), notBefore):
		problem = "has an invalid state"
	default:
		if problem = limits.check(&p.Record); problem == "" {
			return b[n+k+size:], nil
		}
	}
	return nil, fmt.Errorf("message %d %s", p.Sequence, problem)
}

// validState reports whether the mutable bits of a slot's state are consistent.
func validState(state uint32, notBefore int64) bool {
	if notBefore != 0 && state&slotDeferred == 0 {
		return false
	}
	if state&slotDying != 0 {
		return state&slotClaimed == 0
	}
	return (state&^slotFixed)>>slotReason == 0
}

// check returns what is wrong with a record's content, or "".
func (l Limits) check(r *store.Record) (problem string) {
	switch {
	case len(r.Properties) > l.Properties, len(r.Body) > l.Body, r.Deaths > l.Deaths,
		l.Name > 0 && max(len(r.Exchange), len(r.RoutingKey)) > l.Name:
		return "exceeds a size limit"
	case contentOf(r).Digest() != r.Hash:
		return "does not match its hash"
	}
	return ""
}

// NewQueue returns an empty queue that has assigned the sequences up to last, for Import.
func NewQueue(last uint64) (*Queue, error) {
	if last > maxSequence {
		return nil, fmt.Errorf("sequence %d is out of range", last)
	}
	return &Queue{last: last}, nil
}

// Import adds portable messages, in any order, and returns the memory that their contents use. The
// messages alias b until a snapshot writes them. After an error the queue holds some of them.
func (q *Queue) Import(b []byte, limits Limits) (memory uint64, err error) {
	var p portable
	for len(b) > 0 {
		if b, err = p.decode(b, q.last, limits); err != nil {
			return memory, err
		}
		s := slot{content: contentOf(&p.Record), hash: p.Hash, body: uint32(len(p.Body)), state: p.state}
		if !q.restore(p.Sequence, s, p.Came, p.Expires) {
			return memory, fmt.Errorf("message %d appears twice", p.Sequence)
		}
		if p.notBefore != 0 {
			q.Postpone(p.Sequence, p.notBefore)
		}
		memory += s.size()
	}
	return memory, nil
}

// QueueReader turns one queue's records in a snapshot stream into portable messages, and verifies
// them against the queue's manifest entry. It keeps one bit for each message that it has read.
type QueueReader struct {
	in     *bufio.Reader
	queue  *store.Queue
	limits Limits
	files  []store.File // the files that have not been started
	left   int64        // unread bytes of the current file
	seen   map[uint64]slotSet
	totals Totals
	bytes  uint64
}

// NewQueueReader returns a reader for the records of q, which must come next in the stream.
func NewQueueReader(in *bufio.Reader, q *store.Queue, limits Limits) *QueueReader {
	return &QueueReader{in: in, queue: q, limits: limits, files: q.Files, seen: map[uint64]slotSet{},
		totals: Totals{Last: q.Last}}
}

// Append appends the next message to b. After the last one it returns b and io.EOF, provided that
// the messages match the manifest entry.
func (r *QueueReader) Append(b []byte) ([]byte, error) {
	for r.left <= 0 {
		if len(r.files) == 0 {
			if r.totals != TotalsOf(r.queue) || r.bytes != r.queue.Bytes {
				return b, errors.New("the messages do not match the queue's totals")
			}
			return b, io.EOF
		}
		r.left, r.files = r.files[0].LiveBytes(), r.files[1:]
	}
	head, _ := r.in.Peek(int(min(r.left, recordHeadBytes)))
	sequence, _, ok := store.Claims(head)
	if !ok {
		return b, errTruncatedRecord
	}
	size := store.FrameLength(head)
	if size > min(r.left, r.limits.frame()) {
		return b, errors.New("invalid frame length")
	}
	r.left -= size
	var change store.Change
	if i, ok := slices.BinarySearchFunc(r.queue.Changes, sequence, bySequence); ok {
		change = r.queue.Changes[i]
	}
	out := binary.AppendVarint(binary.AppendUvarint(b, uint64(change.State)), change.Time)
	frame := len(out)
	out = slices.Grow(out, int(size))[:frame+int(size)]
	if _, err := io.ReadFull(r.in, out[frame:]); err != nil {
		return b, errTruncatedRecord
	}
	var p portable
	if _, err := p.decode(out[len(b):], r.queue.Last, r.limits); err != nil {
		return b, err
	}
	return out, r.count(&p)
}

// Has reports whether Append has returned the message with this sequence.
func (r *QueueReader) Has(sequence uint64) bool {
	seen := r.seen[(sequence-1)/chunkSlots]
	return seen.has(int((sequence - 1) % chunkSlots))
}

var errTruncatedRecord = errors.New("the stream ends inside a message")

// count adds a message to the totals.
func (r *QueueReader) count(p *portable) error {
	chunk, position := (p.Sequence-1)/chunkSlots, int((p.Sequence-1)%chunkSlots)
	seen := r.seen[chunk]
	if seen.has(position) {
		return fmt.Errorf("message %d appears twice", p.Sequence)
	}
	seen.add(position)
	r.seen[chunk] = seen
	if p.state&slotDying != 0 {
		r.totals.Dying++
	} else {
		r.totals.Live++
	}
	r.bytes += uint64(len(p.Body))
	r.totals.Sum += contribution(p.Hash, p.Sequence, p.state, combineTimes(p.Expires, p.Came, p.notBefore))
	return nil
}

// ValidArrivals reports whether b is an output of Arrivals.Encode for a queue at time now. Merging
// arrival times relies on their order.
func ValidArrivals(b []byte, now int64) bool {
	a, ok := decodeArrivals(b)
	var before arrival
	for _, x := range append(a.past, a.last) {
		ok = ok && before.clock <= x.clock && before.sequence <= x.sequence
		before = x
	}
	return ok && before.clock <= now && len(a.past) <= maxArrivals
}
