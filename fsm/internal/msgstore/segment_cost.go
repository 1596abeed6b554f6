package msgstore

import (
	"maps"
	"runtime"
	"slices"

	"github.com/warrenmq/warren/fsm/store"
)

// measureBatchBytes limits the segments that are measured at once, and so the hashes in memory.
const measureBatchBytes = 256 << 20

// segmentCost is what vacating a segment would write: each live body once, and a record for each
// further queue that has it.
type segmentCost struct {
	bytes int64
	live  int64 // the bodies, counted once per queue, when bytes was measured
}

// costs returns, for each segment, its cost or a lower bound that shows that it is not sparse. live
// counts the bodies once per queue. Measuring decodes the index, so costs does so only if several
// queues use the segment, and the messages removed since the last time could have made it sparse.
func (l *linkedSegments) costs(views []QueueView, queues []*queueFiles, live map[uint32]int64,
	sparse func(number uint32, cost int64) bool) map[uint32]int64 {
	costs, own := make(map[uint32]int64, len(live)), map[uint32]int64{}
	for _, q := range queues { // a queue has each body at most once
		for _, u := range q.segments {
			own[u.number] += u.bytes
			costs[u.number] = max(costs[u.number], own[u.number])
		}
		for _, u := range q.segments {
			delete(own, u.number)
		}
	}
	batch, size := map[uint32]int64{}, int64(0)
	for i, number := range slices.Sorted(maps.Keys(live)) {
		last := l.measured[number]
		cost := max(costs[number], last.bytes-max(last.live-live[number], 0))
		if costs[number] = cost; cost < live[number] && last.live != live[number] && sparse(number, cost) {
			batch[number], size = 0, size+l.lengths[number]
		}
		if size >= measureBatchBytes || size > 0 && i == len(live)-1 {
			l.measure(views, queues, batch)
			for number, cost := range batch {
				costs[number], l.measured[number] = cost, segmentCost{cost, live[number]}
			}
			batch, size = map[uint32]int64{}, 0
		}
	}
	return costs
}

// measure adds the cost of each segment in costs to its value.
func (l *linkedSegments) measure(views []QueueView, queues []*queueFiles, costs map[uint32]int64) {
	wanted := func(u segmentUse) bool { _, ok := costs[u.number]; return ok }
	seen := map[uint64]bool{}
	var cache SlotCache
	for v, q := range queues {
		if !slices.ContainsFunc(q.segments, wanted) {
			continue
		}
		for n, c := range views[v].chunks {
			if known, cached := q.spans[c.serial]; cached && !slices.ContainsFunc(known.segments, wanted) {
				continue
			}
			if n > 0 {
				runtime.Gosched()
			}
			slots, kept := cache.slots(c), c.occupied()
			for i := kept.from(0); i >= 0; i = kept.from(i + 1) {
				s := &slots[i]
				number := l.segmentOf(s)
				switch cost, ok := costs[number]; {
				case !ok:
				case seen[s.hash+uint64(number)]:
					costs[number] = cost + int64(min(s.length-s.body+store.ReferenceBytes, s.body))
				default:
					costs[number], seen[s.hash+uint64(number)] = cost+int64(s.body), true
				}
			}
		}
	}
}

// segmentOf returns the segment in which the current snapshot has left a slot's body, or 0.
func (l *linkedSegments) segmentOf(s *slot) uint32 {
	switch {
	case l.mustCopy(s):
		return l.shared[s.hash].at.Segment
	case s.file != 0:
		return s.segment
	}
	return l.fromLog[s.content.logged.entry.File]
}
