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

// A group is a message's content together with its copies in one or more queues. In a backup, the
// queues that share bodies have groups instead of records: see docs/internals/formats.md.
type group struct {
	copies []messageCopy
	record store.Record // the content and its hash; Sequence holds headChecksum
}

// messageCopy is what a queue adds to a content.
type messageCopy struct {
	queue, sequence             uint64
	state                       uint32 // the whole slot state
	arrived, expires, notBefore int64
}

const (
	copyFields   = 6
	maxCopyBytes = copyFields * binary.MaxVarintLen64
	// copyMemory estimates the memory of an imported copy: its slot, its times and its encoding.
	copyMemory = 96
)

func (c *messageCopy) append(b []byte) []byte {
	for _, v := range [copyFields]uint64{c.queue, c.sequence, uint64(c.state), uint64(c.arrived), uint64(c.expires),
		uint64(c.notBefore)} {
		b = binary.AppendUvarint(b, v)
	}
	return b
}

// appendGroupHead appends what precedes a group's record. copies is their encoding.
func appendGroupHead(b, copies []byte) []byte {
	return append(binary.AppendUvarint(b, uint64(len(copies))), copies...)
}

var errMalformedGroup = errors.New("a message has a malformed list of queues")

// decode reads and validates the group at the start of b, which it aliases, and returns the rest.
func (g *group) decode(b []byte, limits Limits) (rest []byte, err error) {
	length, n := binary.Uvarint(b)
	if length == 0 || length > uint64(len(b)-n) {
		return nil, errMalformedGroup
	}
	copies, b := b[n:n+int(length)], b[n+int(length):]
	for g.copies = g.copies[:0]; len(copies) > 0; {
		var v [copyFields]uint64
		for i := range v {
			if v[i], n = binary.Uvarint(copies); n <= 0 {
				return nil, errMalformedGroup
			}
			copies = copies[n:]
		}
		c := messageCopy{v[0], v[1], uint32(v[2]), int64(v[3]), int64(v[4]), int64(v[5])}
		if c.sequence == 0 || c.sequence > maxSequence || v[2] > math.MaxUint32 || !validState(c.state, c.notBefore) ||
			len(g.copies) > 0 && c.queue <= g.copies[len(g.copies)-1].queue {
			return nil, errMalformedGroup
		}
		g.copies = append(g.copies, c)
	}
	size, problem := store.DecodeFrame(b, &g.record)
	if problem != "" {
		return nil, errors.New(problem)
	}
	if problem = limits.check(&g.record); problem != "" {
		return nil, g.copies[0].invalid(problem)
	}
	return b[size:], nil
}

func (c *messageCopy) invalid(problem string) error {
	return fmt.Errorf("message %d of queue %d %s", c.sequence, c.queue, problem)
}

// ImportGroups is Queue.Import for encoded groups, whose copies share their memory. find returns the
// queue that is about to change, or nil if there is none.
func ImportGroups(b []byte, limits Limits, find func(number uint64) *Queue) (memory uint64, err error) {
	var g group
	for len(b) > 0 {
		if b, err = g.decode(b, limits); err != nil {
			return memory, err
		}
		content := contentOf(&g.record)
		memory += content.MemorySize() + uint64(len(g.copies)-1)*copyMemory
		for _, c := range g.copies {
			q, s := find(c.queue), slot{content: content, hash: content.Hash, body: uint32(len(content.Body)), state: c.state}
			switch {
			case q == nil || c.sequence > q.last:
				return memory, c.invalid("is outside its queue")
			case !q.restore(c.sequence, s, c.arrived, c.expires):
				return memory, c.invalid("appears twice")
			case c.notBefore != 0:
				q.Postpone(c.sequence, c.notBefore)
			}
		}
	}
	return memory, nil
}

// isGrouped reports whether the messages of a stream's queue are in groups.
func isGrouped(q store.Queue) bool { return len(q.Files) == 1 && len(q.Files[0].Live) == 0 }

// GroupReader reads the groups with which a stream ends, and verifies them against the manifest. Its
// memory depends only on the number of queues.
type GroupReader struct {
	// FileBytes is the disk space that the messages take in message files.
	FileBytes uint64
	// Visit, which may be nil, is called for each copy.
	Visit func(queue, sequence uint64)

	in     *bufio.Reader
	limits Limits
	unread map[uint64]*unreadMessages // of the queues that have some
	group  group
}

type unreadMessages struct {
	Totals
	bytes uint64
	after uint64 // the last sequence that was read
}

// NewGroupReader returns a reader for the groups of a manifest's queues, and the other queues, whose
// records must be read first.
func NewGroupReader(in *bufio.Reader, queues []store.Queue, limits Limits) (_ *GroupReader, others []store.Queue) {
	r := &GroupReader{in: in, limits: limits, unread: map[uint64]*unreadMessages{}}
	for _, q := range queues {
		if isGrouped(q) {
			r.unread[q.Number] = &unreadMessages{Totals: TotalsOf(&q), bytes: q.Bytes}
			r.FileBytes += uint64(q.Files[0].Length)
		}
	}
	if !r.More() {
		return r, queues
	}
	return r, slices.DeleteFunc(slices.Clone(queues), isGrouped)
}

// More reports whether a group remains.
func (r *GroupReader) More() bool { return len(r.unread) > 0 }

// Next returns the next groups, up to and including the one that reaches the given size.
func (r *GroupReader) Next(size int) (b []byte, err error) {
	for len(b) < size && r.More() {
		start := len(b)
		if b, err = r.appendNext(b); err == nil {
			err = verifyGroup(&r.group, b[start:], r.limits)
		}
		for i := 0; i < len(r.group.copies) && err == nil; i++ {
			err = r.count(&r.group.copies[i])
		}
		if r.group.record = (store.Record{}); err != nil { // it would keep a large body in memory
			return nil, err
		}
	}
	return b, nil
}

func (r *GroupReader) appendNext(b []byte) ([]byte, error) {
	length, err := binary.ReadUvarint(r.in)
	if err != nil {
		return nil, truncatedGroup(err)
	} else if length > uint64(len(r.unread))*maxCopyBytes {
		return nil, errMalformedGroup
	}
	if b, err = r.appendBytes(binary.AppendUvarint(b, length), int(length)+store.FrameHead); err != nil {
		return nil, err
	}
	size := store.FrameLength(b[len(b)-store.FrameHead:])
	if size > r.limits.frame() || uint64(size) > r.FileBytes {
		return nil, errors.New("invalid frame length")
	}
	return r.appendBytes(b, int(size)-store.FrameHead)
}

func (r *GroupReader) appendBytes(b []byte, n int) ([]byte, error) {
	b = slices.Grow(b, n)[:len(b)+n]
	if _, err := io.ReadFull(r.in, b[len(b)-n:]); err != nil {
		return nil, truncatedGroup(err)
	}
	return b, nil
}

func truncatedGroup(cause error) error { return fmt.Errorf("%w: %w", errTruncatedRecord, cause) }

func (r *GroupReader) count(c *messageCopy) error {
	u := r.unread[c.queue]
	if u == nil || c.sequence <= u.after || c.sequence > u.Last || u.Last > maxSequence {
		return c.invalid("is outside its queue or out of order")
	}
	if c.state&slotDying != 0 {
		u.Dying--
	} else {
		u.Live--
	}
	u.after, u.bytes = c.sequence, u.bytes-uint64(len(r.group.record.Body))
	u.Sum -= contribution(r.group.record.Hash, c.sequence, c.state, combineTimes(c.expires, c.arrived, c.notBefore))
	if u.Live+u.Dying == 0 {
		if u.Live != 0 || u.Sum != 0 || u.bytes != 0 {
			return fmt.Errorf("the messages do not match the totals of queue %d", c.queue)
		}
		delete(r.unread, c.queue)
	}
	if r.Visit != nil {
		r.Visit(c.queue, c.sequence)
	}
	return nil
}
