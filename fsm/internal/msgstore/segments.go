package msgstore

import (
	"fmt"
	"maps"
	"slices"

	"github.com/warrenmq/warren/fsm/store"
	"github.com/warrenmq/warren/fsm/store/segment"
)

const (
	// minLinkDivisor sets the fewest bytes of bodies that justify a file of their own, as a share of
	// a full segment.
	minLinkDivisor = 64
	// maxVacateBytes limits the bodies that one snapshot copies out of linked segments.
	maxVacateBytes = 256 << 20
	// On a nearly full disk, a segment is vacated once 1/lowSpaceDivisor of it is dead, and
	// maxVacateBytes is that much smaller.
	lowSpaceDivisor = 8
)

// segmentUse is the size of the bodies that some messages have in one linked segment.
type segmentUse struct {
	number uint32
	bytes  int64
}

// segmentUses may list a segment several times.
type segmentUses []segmentUse

func (u *segmentUses) add(use segmentUse) {
	if n := len(*u); n > 0 && (*u)[n-1].number == use.number {
		(*u)[n-1].bytes += use.bytes
	} else {
		*u = append(*u, use)
	}
}

// linkedSegments tracks the log segments that a directory of message files links. A segment stays
// while copying its live bodies would take at least half of its size (see segmentCost). Every
// snapshot counts them anew from the queues' indexes. The snapshot after the one that finds a
// segment below that half vacates it, by which time a queue that drains in order has left it.
type linkedSegments struct {
	dir      *store.Dir
	last     uint32                   // highest number assigned
	minLive  int64                    // see minLinkDivisor; 0 until a segment of the log has been seen
	lengths  map[uint32]int64         // by number
	fromLog  map[*segment.File]uint32 // the numbers of those that this process linked
	corrupt  map[uint32]bool          // cannot be vacated
	sparse   []candidate              // for the next snapshot to vacate
	vacating map[uint32]bool          // by the current snapshot
	measured map[uint32]segmentCost

	shared map[uint64]sharedBody // what the current snapshot has in body files, by hash
	unused map[uint32]bool       // its body files to which nothing refers yet
}

func newLinkedSegments(dir *store.Dir) linkedSegments {
	return linkedSegments{dir: dir, lengths: map[uint32]int64{}, fromLog: map[*segment.File]uint32{},
		corrupt: map[uint32]bool{}, vacating: map[uint32]bool{}, measured: map[uint32]segmentCost{},
		unused: map[uint32]bool{}}
}

func (l *linkedSegments) add(s store.Segment) {
	l.lengths[s.Number], l.last = s.Length, max(l.last, s.Number)
}

func (l *linkedSegments) remove(number uint32) {
	delete(l.lengths, number)
	delete(l.corrupt, number)
	delete(l.measured, number)
	delete(l.unused, number)
	l.dir.Remove(store.Segments, number)
}

// begin starts a snapshot. It chooses the segments to vacate within the given disk space, and
// links those that consist mostly of the bodies of unwritten messages.
func (l *linkedSegments) begin(views []QueueView, space int64, lowSpace bool) error {
	clear(l.vacating)
	if len(l.sparse) > 0 {
		budget := min(space, maxVacateBytes)
		if lowSpace {
			budget = min(space, maxVacateBytes/lowSpaceDivisor)
		}
		// One segment may exceed space by half, because nothing is freed before it is empty.
		if least := slices.MinFunc(l.sparse, byLive).live; least-least/3 <= space {
			budget = max(budget, least)
		}
		for _, number := range selectFitting(budget, l.sparse) {
			l.vacating[number] = true
		}
	}
	l.sparse = nil // if vacating fails this snapshot, the next one does without
	order, live := loggedBytes(views)
	for _, f := range order {
		delete(l.vacating, l.fromLog[f])
		size, capacity := f.Size()
		l.minLive = min(capacity/minLinkDivisor, smallFileBytes)
		if l.worthLinking(live[f], size) {
			if err := l.link(f); err != nil {
				return fmt.Errorf("link log segment: %w", err)
			}
		}
	}
	return nil
}

func (l *linkedSegments) worthLinking(live, size int64) bool {
	return 2*live >= size && live >= l.minLive
}

// link links a segment of the log, unless it is linked already.
func (l *linkedSegments) link(f *segment.File) error {
	if l.fromLog[f] != 0 {
		return nil
	}
	l.last++
	if err := l.dir.LinkSegment(l.last, f); err != nil {
		return err
	}
	l.fromLog[f] = l.last
	l.lengths[l.last], _ = f.Size()
	return nil
}

// vacates reports whether any of the segments is being vacated.
func (l *linkedSegments) vacates(uses segmentUses) bool {
	return len(l.vacating) > 0 && slices.ContainsFunc(uses, func(u segmentUse) bool { return l.vacating[u.number] })
}

// end removes the segments to which none of the queues refers, and returns the others. more is true
// if another snapshot would free disk space.
func (l *linkedSegments) end(s *Snapshot, queues []*queueFiles, lowSpace bool) (used []store.Segment, more bool) {
	live := make(map[uint32]int64, len(l.lengths))
	for _, q := range queues {
		for _, u := range q.segments {
			live[u.number] += u.bytes
		}
	}
	inLog := make(map[uint32]bool) // vacating these would take space and free none
	for f, number := range l.fromLog {
		if f.Pin() {
			inLog[number] = true
			f.Unpin()
		}
	}
	sparse := func(number uint32, cost int64) bool {
		length := l.lengths[number]
		return 2*cost < length || live[number] < l.minLive || lowSpace && !inLog[number] && length-cost > length/lowSpaceDivisor
	}
	costs := live
	if s.ShareBodies {
		costs = l.costs(s.Views, queues, live, sparse)
	}
	for _, number := range slices.Sorted(maps.Keys(l.lengths)) {
		if live[number] == 0 {
			l.remove(number)
			more = true // the previous snapshot still links it
			continue
		}
		used = append(used, store.Segment{Number: number, Length: l.lengths[number]})
		if sparse(number, costs[number]) && !l.corrupt[number] {
			l.sparse = append(l.sparse, candidate{number: number, live: costs[number]})
		}
	}
	maps.DeleteFunc(l.fromLog, func(_ *segment.File, number uint32) bool { return live[number] == 0 })
	return used, more || len(l.sparse) > 0
}
