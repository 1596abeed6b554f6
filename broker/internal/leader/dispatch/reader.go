package dispatch

import (
	"cmp"
	"sync"
	"time"

	"github.com/warrenmq/warren/broker/internal/leader/minheap"
	"github.com/warrenmq/warren/broker/internal/limit/connio"
	"github.com/warrenmq/warren/fsm"
)

// reader is a dispatcher's position in its queue, or in one priority level of it. Guarded by the
// dispatcher's mu.
type reader struct {
	cursor   uint64        // next sequence to read from the replicated state
	ahead    []fsm.Message // read-ahead: undelivered messages below cursor
	buffer   *messageList  // backing array of ahead; nil while ahead is empty
	requeued []uint64      // a heap of messages that were put back after being read
	unloaded int           // body size of ahead[0] if its content was dropped; see unloadLarge
}

// messageList is a read-ahead buffer. The buffers are pooled, because most dispatchers are idle.
type messageList []fsm.Message

var messageLists = sync.Pool{New: func() any { return new(messageList) }}

// levelReaders holds the readers of a priority queue. The default level uses the dispatcher's own
// reader.
type levelReaders struct {
	others map[uint8]*reader // readers of the non-default priorities, by Level.Code
	levels []fsm.Level       // the priority levels as last read from the replicated state
}

// readerOf returns the reader of a priority level, creating it on first use. The caller holds mu.
func (d *Dispatcher) readerOf(code uint8) *reader {
	if code == 0 {
		return &d.reader
	}
	r := d.levels.others[code]
	if r == nil {
		r = &reader{cursor: d.queue.FirstLive}
		if d.levels.others == nil {
			d.levels.others = map[uint8]*reader{}
		}
		d.levels.others[code] = r
	}
	return r
}

// levelOf returns the code of a live message's priority level.
func (d *Dispatcher) levelOf(sequence uint64) uint8 {
	if d.levels == nil {
		return 0
	}
	return d.env.Machine.LevelOf(d.queue.Number, sequence)
}

// putBack makes a message that was already read deliverable again. The caller holds mu.
func (d *Dispatcher) putBack(sequence uint64) {
	if d.fair == nil {
		bySequence.Push(&d.readerOf(d.levelOf(sequence)).requeued, sequence)
	} else if sequence < d.fair.cursor { // the scan finds a later one
		bySequence.Push(&d.requeued, sequence)
	}
}

// isGone reports whether a message has left the queue or is waiting to be dead-lettered.
func (d *Dispatcher) isGone(sequence uint64) bool {
	return d.env.Machine.Live(d.queue.Number, []fsm.Run{{From: sequence, To: sequence}}) == 0
}

// dropAllReadAhead discards the read-ahead of all levels, whose messages may be gone. The caller
// holds mu.
func (d *Dispatcher) dropAllReadAhead() {
	if d.lastPruned = (time.Time{}); d.fair != nil {
		d.fair.ahead = scatteredReader{}
	}
	d.reader.dropReadAhead()
	if d.levels != nil {
		for _, r := range d.levels.others {
			r.dropReadAhead()
		}
	}
}

// ReleaseIfIdle frees the read-ahead if nothing was delivered since the previous call. Thousands of
// idle queues could otherwise keep a mebibyte each. It does not block.
func (d *Dispatcher) ReleaseIfIdle() {
	d.mu.Do(func() {
		if d.delivered == d.lastDelivered {
			d.dropAllReadAhead()
		}
		d.lastDelivered = d.delivered
		d.releaseIndex()
	})
}

func (r *reader) dropReadAhead() {
	if len(r.ahead) > 0 {
		r.rewind(r.ahead[0].Sequence)
	}
}

// rewind discards the read-ahead and continues reading at sequence.
func (r *reader) rewind(sequence uint64) {
	r.cursor, r.unloaded = sequence, 0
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

// readStatus is the outcome of reading the front of a queue.
type readStatus uint8

const (
	readOK        readStatus = iota
	readEmpty                // there is no message
	readWait                 // the first message cannot be delivered yet
	readUnclaimed            // the first message needs a claim
	readEarly                // the first message was passed, because it is early
)

// front takes the first live message of the highest priority level that has one. With claimedOnly,
// a level whose first message is not claimed yet is skipped, unless lower priorities must wait for
// that message (see urgentIn). The caller holds mu.
func (d *Dispatcher) front(claimedOnly bool) (m fsm.Message, status readStatus) {
	d.refreshTTLs()
	d.retryCorrupt()
	if d.levels == nil {
		return d.frontOf(&d.reader, 0, claimedOnly)
	}
	unclaimed := false
	d.levels.levels = d.env.Machine.Levels(d.queue.Number, d.levels.levels[:0])
	for i, l := range d.levels.levels {
		r := d.readerOf(l.Code)
		if len(r.ahead)+len(r.requeued) == 0 && r.cursor > l.Last {
			continue
		}
		if m, status = d.frontOf(r, l.Code, claimedOnly); status == readOK || status == readWait {
			return m, status
		}
		if status == readUnclaimed && i < len(d.levels.levels)-1 {
			if d.claims.urgent = d.urgentIn(r); d.claims.urgent > 0 {
				return m, status
			}
		}
		unclaimed = unclaimed || status == readUnclaimed
	}
	if unclaimed {
		return m, readUnclaimed
	}
	d.reset()
	for _, r := range d.levels.others {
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

// frontOf takes the first live message of one priority level. The caller holds mu.
func (d *Dispatcher) frontOf(r *reader, code uint8, claimedOnly bool) (m fsm.Message, status readStatus) {
	for status = readEarly; status == readEarly; {
		m, status = d.takeFront(r, code, claimedOnly)
	}
	return m, status
}

// takeFront is frontOf, but also takes an early message.
func (d *Dispatcher) takeFront(r *reader, code uint8, claimedOnly bool) (m fsm.Message, status readStatus) {
	for len(r.requeued) > 0 && (len(r.ahead) == 0 || r.requeued[0] < r.ahead[0].Sequence) {
		sequence := bySequence.Pop(&r.requeued)
		m, live, err := d.reread(sequence)
		if err != nil {
			bySequence.Push(&r.requeued, sequence)
			d.readFailed(err)
			return m, readWait
		}
		if !live {
			continue
		}
		status = d.checkNext(&m, claimedOnly)
		if status == readWait || status == readUnclaimed {
			bySequence.Push(&r.requeued, sequence)
		}
		return m, status
	}
	for len(r.ahead) == 0 {
		from := r.cursor
		r.buffer = messageLists.Get().(*messageList)
		var next uint64
		var err error
		if r.cursor <= d.lastAdopted {
			r.ahead, next, err = d.readAroundAdopted(r, code)
		} else {
			r.ahead, next, err = d.readLevel(code, r.cursor, ReadAheadCount, *r.buffer)
		}
		if len(r.ahead) > 0 && d.env.superseded() { // marks do not cover a later leader's messages
			clear(r.ahead)
			r.ahead, next = r.ahead[:0], r.cursor
		}
		if *r.buffer = r.ahead[:0]; err == nil {
			r.cursor = max(next, r.cursor)
		}
		if len(r.ahead) == 0 {
			r.releaseBuffer()
		}
		if err != nil {
			d.readFailed(err)
			return m, readWait
		}
		if len(r.ahead) == 0 && r.cursor == from { // otherwise all that was read has been skipped
			return m, readEmpty
		}
	}
	m = r.ahead[0]
	status = d.checkNext(&m, claimedOnly)
	if status == readWait || status == readUnclaimed {
		r.unloadLarge()
		return m, status
	}
	if r.unloaded > 0 {
		r.dropReadAhead()
		return d.takeFront(r, code, claimedOnly)
	}
	r.ahead[0] = fsm.Message{}
	if r.ahead = r.ahead[1:]; len(r.ahead) == 0 {
		r.releaseBuffer()
	}
	return m, status
}

// checkNext decides about the next message of a reader. The caller holds mu.
func (d *Dispatcher) checkNext(m *fsm.Message, claimedOnly bool) readStatus {
	switch early, wait := d.passIfEarly(m); {
	case wait:
		return readWait
	case early:
		return readEarly
	case d.mustWaitForMark(m, claimedOnly):
		return readWait
	case claimedOnly && d.needsClaim(m):
		return readUnclaimed
	}
	return readOK
}

// unloadLarge drops the content of a large first message that has to wait, because its memory is
// reserved only during an attempt to deliver it. The message is read again when its turn comes.
func (r *reader) unloadLarge() {
	if m := &r.ahead[0]; len(m.Body) > connio.LargeBody {
		r.unloaded = len(m.Body)
		m.Exchange, m.RoutingKey, m.Properties, m.Body = "", "", nil, nil
	}
}

// readLevel reads up to count messages of one priority level, like Machine.ReadLevel.
func (d *Dispatcher) readLevel(code uint8, from uint64, count int, into []fsm.Message) ([]fsm.Message, uint64, error) {
	if d.levels == nil {
		return d.skipCorrupt(d.env.Machine.Read(d.queue.Number, from, count, ReadAheadBytes, into))
	}
	return d.skipCorrupt(d.env.Machine.ReadLevel(d.queue.Number, code, from, count, ReadAheadBytes, into))
}

var bySequence = minheap.Order[uint64]{Less: cmp.Less[uint64]}

// nextSize returns the known or estimated body size of the next message, or 0 if there is none. The
// caller holds mu.
func (d *Dispatcher) nextSize() int {
	switch {
	case d.fair != nil:
		return d.nextFairSize()
	case d.groups != nil && d.groups.aside > 0: // the next message may be one that waited for its group
		return d.lastSize
	case d.levels == nil:
		return d.nextSizeIn(&d.reader, 0)
	}
	// Try the cached priority levels first; they are usually still current.
	for known := true; ; known = false {
		for _, l := range d.levels.levels {
			if size := d.nextSizeIn(d.readerOf(l.Code), l.Code); size > 0 {
				return size
			}
		}
		if !known {
			return 0
		}
		d.levels.levels = d.env.Machine.Levels(d.queue.Number, d.levels.levels[:0])
	}
}

// nextSizeIn returns the body size of the next message of one priority level, or 0 if there is
// none.
func (d *Dispatcher) nextSizeIn(r *reader, code uint8) int {
	if r.cursor <= d.lastAdopted && len(r.ahead) == 0 {
		d.skipAdopted(r, code, 0)
	}
	from := r.cursor
	if len(r.ahead) > 0 {
		from = r.ahead[0].Sequence
	}
	if len(r.requeued) > 0 && r.requeued[0] < from {
		from = r.requeued[0]
	} else if len(r.ahead) > 0 {
		return len(r.ahead[0].Body) + r.unloaded
	}
	return d.env.Machine.NextSize(d.queue.Number, code, from)
}
