package broker

import (
	"container/heap"
	"sync"
	"time"

	"github.com/warrenmq/warren/fsm"
)

// reader is a dispatcher's position in its queue, or in one priority level of it. Guarded by the
// dispatcher's mu.
type reader struct {
	cursor   uint64        // next sequence to read from the replicated state
	ahead    []fsm.Message // read-ahead: undelivered messages below cursor
	buffer   *messageList  // backing array of ahead; nil while ahead is empty
	requeued sequenceHeap  // messages that were put back after being read
}

// messageList is a read-ahead buffer. The buffers are pooled, because most dispatchers are idle.
type messageList []fsm.Message

var messageLists = sync.Pool{New: func() any { return new(messageList) }}

// levelReaders holds the readers of a priority queue. The default level uses the dispatcher's own
// reader.
type levelReaders struct {
	others map[uint8]*reader // by level code
	levels []fsm.Level       // the levels as last fetched
}

// readerOf returns the reader of a priority level, creating it on first use. The caller holds mu.
func (v *view) readerOf(code uint8) *reader {
	if code == 0 {
		return &v.reader
	}
	r := v.levels.others[code]
	if r == nil {
		r = &reader{cursor: v.queue.FirstLive}
		if v.levels.others == nil {
			v.levels.others = map[uint8]*reader{}
		}
		v.levels.others[code] = r
	}
	return r
}

// readerFor returns the reader of a live message's priority level. The caller holds mu.
func (v *view) readerFor(sequence uint64) *reader {
	if v.levels == nil {
		return &v.reader
	}
	return v.readerOf(v.leadership.broker.machine.LevelOf(v.queue.Number, sequence))
}

// putBack makes a message that was already read deliverable again. The caller holds mu.
func (v *view) putBack(sequence uint64) { heap.Push(&v.readerFor(sequence).requeued, sequence) }

// isGone reports whether a message has left the queue or is waiting to be dead-lettered.
func (v *view) isGone(sequence uint64) bool {
	return v.leadership.broker.machine.Live(v.queue.Number, []fsm.Run{{From: sequence, To: sequence}}) == 0
}

// dropReadAhead discards the read-ahead of all levels, whose messages may be gone. The caller holds
// mu.
func (v *view) dropAllReadAhead() {
	if v.groups != nil {
		v.groups.lastPruned = time.Time{}
	}
	v.reader.dropReadAhead()
	if v.levels != nil {
		for _, r := range v.levels.others {
			r.dropReadAhead()
		}
	}
}

// ReleaseIfIdle frees the read-ahead if nothing was delivered since the previous call. Thousands of
// idle queues could otherwise keep a mebibyte each. It does not block.
func (v *view) rest() {
	v.mu.Do(func() {
		if v.delivered == v.lastDelivered {
			v.dropAllReadAhead()
		}
		v.lastDelivered = v.delivered
	})
}

func (r *reader) dropReadAhead() {
	if len(r.ahead) > 0 {
		r.rewind(r.ahead[0].Sequence)
	}
}

// rewind discards the read-ahead and continues reading at sequence.
func (r *reader) rewind(sequence uint64) {
	r.cursor = sequence
	if len(r.ahead) > 0 {
		clear(r.ahead)
		r.releaseBuffer()
	}
}

// releaseBuffer returns the read-ahead buffer to the pool. Its messages must have been cleared.
func (r *reader) releaseBuffer() {
	messageLists.Put(r.buffer)
	r.ahead, r.buffer = nil, nil
}

// hasReadAhead reports whether any level has read messages that are not delivered yet. The caller
// holds mu.
func (v *view) hasReadAhead() bool {
	if len(v.ahead) > 0 {
		return true
	}
	if v.levels != nil {
		for _, r := range v.levels.others {
			if len(r.ahead) > 0 {
				return true
			}
		}
	}
	return false
}

// readStatus is the outcome of reading the front of a queue.
type readStatus uint8

const (
	readOK        readStatus = iota
	readEmpty                // there is no message
	readWait                 // the first message cannot be delivered yet
	readUnclaimed            // the first message needs a claim
)

// front takes the first live message of the highest priority level that has one. With claimedOnly
// it skips levels whose first message needs a claim, unless that is urgent (see urgentIn). The
// caller holds mu.
func (v *view) front(claimedOnly bool) (m fsm.Message, status readStatus) {
	v.refreshTTLs()
	if v.levels == nil {
		return v.frontOf(&v.reader, 0, claimedOnly)
	}
	unclaimed := false
	v.levels.levels = v.leadership.broker.machine.Levels(v.queue.Number, v.levels.levels[:0])
	for i, l := range v.levels.levels {
		r := v.readerOf(l.Code)
		if len(r.ahead)+len(r.requeued) == 0 && r.cursor > l.Last {
			continue
		}
		if m, status = v.frontOf(r, l.Code, claimedOnly); status == readOK || status == readWait {
			return m, status
		}
		if status == readUnclaimed && i < len(v.levels.levels)-1 {
			if v.claims.urgent = v.urgentIn(r); v.claims.urgent > 0 {
				return m, status
			}
		}
		unclaimed = unclaimed || status == readUnclaimed
	}
	if unclaimed {
		return m, readUnclaimed
	}
	v.reset()
	for _, r := range v.levels.others {
		r.reset()
	}
	return m, readEmpty
}

// reset discards the read-ahead and the requeued messages of a level with no live messages. Such a
// level is no longer read, so its leftovers would look deliverable forever.
func (r *reader) reset() {
	r.dropReadAhead()
	r.requeued = r.requeued[:0]
}

// frontOf is front for one priority level. The caller holds mu.
func (v *view) frontOf(r *reader, code uint8, claimedOnly bool) (m fsm.Message, status readStatus) {
	machine, number := v.leadership.broker.machine, v.queue.Number
	for len(r.requeued) > 0 && (len(r.ahead) == 0 || r.requeued[0] < r.ahead[0].Sequence) {
		sequence := heap.Pop(&r.requeued).(uint64)
		m, live, err := machine.Get(number, sequence)
		if err != nil {
			heap.Push(&r.requeued, sequence)
			v.readFailed(err)
			return m, readWait
		}
		if live && claimedOnly && v.needsClaim(&m) {
			heap.Push(&r.requeued, sequence)
			return m, readUnclaimed
		}
		if live {
			return m, readOK
		}
	}
	if len(r.ahead) == 0 {
		r.buffer = messageLists.Get().(*messageList)
		var next uint64
		var err error
		if v.levels == nil {
			r.ahead, next, err = machine.Read(number, r.cursor, readAheadCount, readAheadBytes, *r.buffer)
		} else {
			r.ahead, next, err = machine.ReadLevel(number, code, r.cursor, readAheadCount, readAheadBytes, *r.buffer)
		}
		if *r.buffer = r.ahead[:0]; err == nil {
			r.cursor = max(next, r.cursor)
		}
		if len(r.ahead) == 0 {
			r.releaseBuffer()
		}
		if err != nil {
			v.readFailed(err)
			return m, readWait
		}
		if len(r.ahead) == 0 {
			return m, readEmpty
		}
	}
	m = r.ahead[0]
	v.extendMark(m.Sequence)
	if m.Sequence > v.mark {
		return m, readWait
	}
	if claimedOnly && v.needsClaim(&m) {
		return m, readUnclaimed
	}
	r.ahead[0] = fsm.Message{}
	if r.ahead = r.ahead[1:]; len(r.ahead) == 0 {
		r.releaseBuffer()
	}
	return m, readOK
}

// sequenceHeap is a min-heap of sequence numbers.
type sequenceHeap []uint64

func (h sequenceHeap) Len() int           { return len(h) }
func (h sequenceHeap) Less(i, j int) bool { return h[i] < h[j] }
func (h sequenceHeap) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *sequenceHeap) Push(x any)        { *h = append(*h, x.(uint64)) }
func (h *sequenceHeap) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}
