package msgstore

import (
	"cmp"
	"maps"
	"math"
	"runtime"
	"slices"

	"github.com/warrenmq/warren/fsm/internal/base/heap"
	"github.com/warrenmq/warren/fsm/store"
)

// The copies of a message have the same ID, and IDs ascend within a queue. Merging the queues by ID
// therefore finds all copies, wherever they are stored, without a table of the messages.

const (
	// maxSampledBodies limits the hashes that sharingViews keeps.
	maxSampledBodies = 1 << 18
	// mergeMessages is the number of messages that a merge reads ahead in all queues together.
	mergeMessages = 1 << 16
)

// sharingViews returns the positions of the queues that have a body of at least MinLoggedBody in
// common with another. It reads only the index. Beyond limit bodies, it samples them in proportion
// to their size, so it can miss a queue that shares a few parts in limit of all bytes.
func sharingViews(views []QueueView, limit int) []int {
	type sample struct{ view, size uint32 }
	samples, sharing := map[uint64]sample{}, map[int]bool{}
	step := uint64(MinLoggedBody) // bytes per sample
	skip := func(hash uint64, s sample) bool { return hash&(step-1) >= uint64(s.size) }
	var cache SlotCache
	for v := range views {
		for n, c := range views[v].chunks {
			if n%chunksPerYield == chunksPerYield-1 {
				runtime.Gosched()
			}
			slots, kept := cache.slots(c), c.occupied()
			for i := kept.from(0); i >= 0; i = kept.from(i + 1) {
				hash, s := slots[i].hash, sample{uint32(v), slots[i].body}
				if s.size < MinLoggedBody || skip(hash, s) {
					continue
				}
				if first, ok := samples[hash]; ok {
					sharing[v], sharing[int(first.view)] = true, true
				} else if samples[hash] = s; len(samples) > limit && step < math.MaxInt64 {
					step *= 2
					maps.DeleteFunc(samples, skip)
				}
			}
		}
	}
	return slices.Sorted(maps.Keys(sharing))
}

// mergedMessage is a message of one queue during a merge.
type mergedMessage struct {
	messageCopy
	view int // position in Snapshot.Views
	slot slot
	id   [2]uint64 // the zero value if the message is not to be shared
}

// mergeCursor reads a queue's messages in order.
type mergeCursor struct {
	view     int
	chunks   []*chunk // those that have not been read to the end
	position int      // the next one to read in chunks[0]
	ahead    []mergedMessage
	next     int // position of the current message in ahead
}

func (c *mergeCursor) Before(other *mergeCursor) bool {
	a, b := &c.ahead[c.next].id, &other.ahead[other.next].id
	if *a == *b {
		return c.view < other.view
	}
	return cmp.Or(cmp.Compare(a[0], b[0]), cmp.Compare(a[1], b[1])) < 0
}

func (*mergeCursor) SetPosition(int) {}

// merger holds the buffers of a merge.
type merger struct {
	*Snapshot
	cache SlotCache
	heads []fileRange
}

// advance moves to the next message, and reports whether there is one.
func (m *merger) advance(c *mergeCursor) bool {
	c.next++
	if c.next < len(c.ahead) {
		return true
	}
	queue := m.Views[c.view].number
	c.ahead, c.next, m.heads = c.ahead[:0], 0, m.heads[:0]
	for len(c.chunks) > 0 && len(c.ahead) < cap(c.ahead) {
		chunk := c.chunks[0]
		kept := chunk.occupied()
		i := kept.from(c.position)
		if c.position = i + 1; i < 0 {
			c.chunks = c.chunks[1:]
			continue
		}
		s := &m.cache.slots(chunk)[i]
		msg := mergedMessage{view: c.view, slot: *s, messageCopy: messageCopy{queue, chunk.first() + uint64(i), s.state,
			chunk.arrivedAt(i), chunk.expiresAt(i), chunk.notBefore(i)}}
		switch at := s.extent(); {
		case s.body < MinLoggedBody:
		case s.content != nil:
			msg.id = s.content.ID
		default:
			at.To = min(at.To, at.From+recordHeadBytes)
			m.heads = append(m.heads, fileRange{len(c.ahead), source{queue: queue, number: s.file}, at})
		}
		c.ahead = append(c.ahead, msg)
	}
	if len(m.heads) > 0 {
		// A message with an unreadable or corrupt ID is not shared, and reading its content fails.
		_ = readRanges(m.Files.dir, m.heads, newBuffer, func(at *fileRange, head []byte) error {
			c.ahead[at.load].id = store.ClaimedID(head)
			return nil
		})
	}
	return len(c.ahead) > 0
}

// merge calls yield for each group of the given views' messages, with its first copy, and with the
// number and the encoding of all. Each queue's messages stay in order.
func (s *Snapshot) merge(views []int, yield func(first *mergedMessage, count int, copies []byte) error) error {
	m := merger{Snapshot: s}
	var cursors heap.Heap[*mergeCursor]
	for _, v := range views {
		c := &mergeCursor{view: v, chunks: s.Views[v].chunks,
			ahead: make([]mergedMessage, 0, min(mergeMessages/len(views)+1, chunkSlots))}
		if m.advance(c) {
			cursors.Push(c)
		}
	}
	var first mergedMessage
	var copies []byte
	var taken []*mergeCursor
	for len(cursors) > 0 {
		first, copies, taken = cursors[0].ahead[cursors[0].next], copies[:0], taken[:0]
		for len(cursors) > 0 {
			c := cursors[0]
			msg := &c.ahead[c.next]
			if len(taken) > 0 && (first.id == [2]uint64{} || msg.id != first.id || msg.slot.hash != first.slot.hash) {
				break
			}
			copies, taken = msg.append(copies), append(taken, c)
			cursors.Remove(1)
		}
		if err := yield(&first, len(taken), copies); err != nil {
			return err
		}
		for _, c := range taken {
			if m.advance(c) {
				cursors.Push(c)
			}
		}
	}
	return nil
}
