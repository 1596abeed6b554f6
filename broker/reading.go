package broker

import (
	"container/heap"
	"sync"
	"time"

	"github.com/warrenmq/warren/fsm"
)

// reading is how far a view has read its queue, or one level of priority of it. The view's mu guards it.
type reading struct {
	cursor   uint64        // the truth has been read up to here
	ahead    []fsm.Message // read and not handed out, before cursor
	room     *messageList  // what ahead lies in; nil while ahead is empty
	returned sequenceHeap  // before ahead: live again
}

// messageList is room for what a view reads at once. Views borrow it, for most of them have nothing to hand out.
type messageList []fsm.Message

var messageLists = sync.Pool{New: func() any { return new(messageList) }}

// readings are those of the levels of a queue with priorities. The plain level's is the view's own.
type readings struct {
	others map[uint8]*reading // by the codes of their levels
	levels []fsm.Level        // room for a list
}

// of returns the reading of a level, made at first use. The caller holds mu.
func (v *view) readingOf(code uint8) *reading {
	if code == 0 {
		return &v.reading
	}
	r := v.levels.others[code]
	if r == nil {
		r = &reading{cursor: v.queue.FirstLive}
		if v.levels.others == nil {
			v.levels.others = map[uint8]*reading{}
		}
		v.levels.others[code] = r
	}
	return r
}

// readingFor returns the reading of a live message's level. The caller holds mu.
func (v *view) readingFor(sequence uint64) *reading {
	if v.levels == nil {
		return &v.reading
	}
	return v.readingOf(v.leadership.broker.machine.LevelOf(v.queue.Number, sequence))
}

// putBack has a live message back that consumers do not hold any more. The caller holds mu.
func (v *view) putBack(sequence uint64) { heap.Push(&v.readingFor(sequence).returned, sequence) }

// isGone reports whether a message has left the queue, or died.
func (v *view) isGone(sequence uint64) bool {
	return v.leadership.broker.machine.Live(v.queue.Number, []fsm.Run{{From: sequence, To: sequence}}) == 0
}

// readAfresh forgets what was read and not handed out: it may be gone. The caller holds mu.
func (v *view) readAfresh() {
	if v.groups != nil {
		v.groups.looked = time.Time{}
	}
	v.reading.afresh()
	if v.levels != nil {
		for _, r := range v.levels.others {
			r.afresh()
		}
	}
}

// rest lets go of what was read ahead of a get, or for a consumer that takes nothing now: of each of thousands of queues it may be a mebibyte.
func (v *view) rest() {
	v.mu.Do(func() {
		if v.handed == v.idle {
			v.readAfresh()
		}
		v.idle = v.handed
	})
}

func (r *reading) afresh() {
	if len(r.ahead) > 0 {
		r.again(r.ahead[0].Sequence)
	}
}

// again has the truth read again from a sequence on.
func (r *reading) again(sequence uint64) {
	r.cursor = sequence
	if len(r.ahead) > 0 {
		clear(r.ahead)
		r.giveRoomBack()
	}
}

// giveRoomBack is called when nothing is left ahead: what was handed out is cleared.
func (r *reading) giveRoomBack() {
	messageLists.Put(r.room)
	r.ahead, r.room = nil, nil
}

// hasRead reports whether something was read and not handed out. The caller holds mu.
func (v *view) hasRead() bool {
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

// front removes the first live message from the view, of the highest level that has one. With
// claimedOnly it skips levels whose first message needs a claim, unless it is urgent (see
// urgentIn). The caller holds mu.
func (v *view) front(claimedOnly bool) (m fsm.Message, status readStatus) {
	v.retime()
	if v.levels == nil {
		return v.frontOf(&v.reading, 0, claimedOnly)
	}
	unclaimed := false
	v.levels.levels = v.leadership.broker.machine.Levels(v.queue.Number, v.levels.levels[:0])
	for i, l := range v.levels.levels {
		r := v.readingOf(l.Code)
		if len(r.ahead)+len(r.returned) == 0 && r.cursor > l.Last {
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
	v.forget()
	for _, r := range v.levels.others {
		r.forget()
	}
	return m, readEmpty
}

// forget drops what was read or came back of a level in which nothing is live any more: nobody looks at it there, and it would seem that there is
// something to hand out.
func (r *reading) forget() {
	r.afresh()
	r.returned = r.returned[:0]
}

// frontOf is front of one level. The caller holds mu.
func (v *view) frontOf(r *reading, code uint8, claimedOnly bool) (m fsm.Message, status readStatus) {
	machine, number := v.leadership.broker.machine, v.queue.Number
	for len(r.returned) > 0 && (len(r.ahead) == 0 || r.returned[0] < r.ahead[0].Sequence) {
		sequence := heap.Pop(&r.returned).(uint64)
		m, live, err := machine.Get(number, sequence)
		if err != nil {
			heap.Push(&r.returned, sequence)
			v.damaged(err)
			return m, readWait
		}
		if live && claimedOnly && v.needsClaim(&m) {
			heap.Push(&r.returned, sequence)
			return m, readUnclaimed
		}
		if live {
			return m, readOK
		}
	}
	if len(r.ahead) == 0 {
		r.room = messageLists.Get().(*messageList)
		var next uint64
		var err error
		if v.levels == nil {
			r.ahead, next, err = machine.Read(number, r.cursor, readAheadCount, readAheadBytes, *r.room)
		} else {
			r.ahead, next, err = machine.ReadLevel(number, code, r.cursor, readAheadCount, readAheadBytes, *r.room)
		}
		if *r.room = r.ahead[:0]; err == nil {
			r.cursor = max(next, r.cursor)
		}
		if len(r.ahead) == 0 {
			r.giveRoomBack()
		}
		if err != nil {
			v.damaged(err)
			return m, readWait
		}
		if len(r.ahead) == 0 {
			return m, readEmpty
		}
	}
	m = r.ahead[0]
	v.reserve(m.Sequence)
	if m.Sequence > v.mark {
		return m, readWait
	}
	if claimedOnly && v.needsClaim(&m) {
		return m, readUnclaimed
	}
	r.ahead[0] = fsm.Message{}
	if r.ahead = r.ahead[1:]; len(r.ahead) == 0 {
		r.giveRoomBack()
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
