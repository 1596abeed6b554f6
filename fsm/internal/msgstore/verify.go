package msgstore

import (
	"fmt"

	"github.com/warrenmq/warren/fsm/store"
)

// This file lets the state machine's tests check a queue's internal consistency and size without
// depending on its representation. The checks scan the whole queue.

// Parameters from which tests derive expected sizes and tolerances.
const (
	ChunkSlots       = chunkSlots       // sequence numbers per chunk of the index
	ChunkBytes       = chunkBytes       // memory overhead of one chunk
	ContentBytes     = contentBytes     // memory overhead of one message's content
	HeadCacheBytes   = headCacheBytes   // bytes at the head of a queue that stay in memory once written
	ArrivalStep      = arrivalStep      // accuracy of approximate arrival times, in ms
	MaxDeliveryCount = maxDeliveryCount // the highest delivery count
)

// IndexLayout returns the number of index chunks on the heap and in pages, and the number of pages.
func (q *Queue) IndexLayout() (heap, paged, pages int) {
	seen := make(map[*store.Page]bool)
	for _, c := range q.chunks {
		if c.page == nil {
			heap++
		} else {
			paged++
			seen[c.page] = true
		}
	}
	return heap, paged, len(seen)
}

// VerifyMemory returns an error if MemoryUsage or Census differs from what the queue holds.
func (q *Queue) VerifyMemory() error {
	var actual MemoryUsage
	for _, c := range q.chunks {
		actual.Index += c.heapBytes()
		cached := 0
		for i := range c.slots {
			s := &c.slots[i]
			if !c.contains(i) || s.content == nil {
				continue
			}
			cached++
			actual.Contents += s.size()
			if s.file == 0 {
				actual.Unwritten += s.size()
				if s.body > largeBody {
					actual.Large += s.size()
				}
			}
		}
		if cached != c.cached {
			return fmt.Errorf("chunk %d tracks %d cached contents, but has %d", c.index, c.cached, cached)
		}
	}
	var live Amount
	var census Census
	q.Measure([]Run{{From: 1, To: q.last}}, &live, &census)
	if census != q.census {
		return fmt.Errorf("queue tracks the census %+v, but has %+v", q.census, census)
	}
	if q.trash != nil {
		if err := q.trash.VerifyMemory(); err != nil {
			return fmt.Errorf("trash: %w", err)
		}
		actual.Add(q.trash.MemoryUsage())
	}
	if tracked := q.MemoryUsage(); tracked != actual {
		return fmt.Errorf("queue tracks memory usage %+v, but uses %+v", tracked, actual)
	}
	return nil
}

// VerifySchedule returns an error if a delay queue tracks due times for fewer messages than it
// holds. EnableSchedule must have been called.
func (q *Queue) VerifySchedule() error {
	if q.count > uint64(len(*q.schedule)) {
		return fmt.Errorf("%d messages are delayed, but only %d are scheduled", q.count, len(*q.schedule))
	}
	return nil
}

// VerifyClaims returns an error if the index of claimed and ready messages disagrees with the
// messages' own states. It needs exclusive access to the queue.
func (q *Queue) VerifyClaims() error {
	var count, bytes uint64
	var cache SlotCache
	firstReady := make(map[uint8]uint64) // first unclaimed message of each priority level
	for at, ok := q.First(); ok; at, ok = q.Next(at + 1) {
		where, position, _ := q.at(at)
		s := &cache.slots(q.chunks[where])[position]
		switch status := s.status(); {
		case status.Claimed != q.IsClaimed(at):
			return fmt.Errorf("message %d has claimed state %t, but the index disagrees", at, status.Claimed)
		case status.Claimed:
			count, bytes = count+1, bytes+uint64(s.body)
		case firstReady[status.LevelCode] == 0:
			firstReady[status.LevelCode] = at
		}
	}
	if count != q.claims.count || bytes != q.claims.bytes {
		return fmt.Errorf("found %d claims of %d bytes, but the index has %+v", count, bytes, q.claims)
	}
	for _, code := range q.LevelCodes(0, nil) {
		if got, _ := q.firstReady(code); got != firstReady[code] {
			return fmt.Errorf("first ready message of level %d is %d, want %d", code, got, firstReady[code])
		}
	}
	for index := range q.claims.chunks {
		if _, ok := q.find(index); !ok {
			return fmt.Errorf("the index has claims in removed chunk %d", index)
		}
	}
	return nil
}
