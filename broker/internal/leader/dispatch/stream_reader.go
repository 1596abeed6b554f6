package dispatch

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/internal/format/convert"
	"github.com/warrenmq/warren/broker/internal/format/streamarg"
	"github.com/warrenmq/warren/broker/internal/limit/connio"
	"github.com/warrenmq/warren/broker/internal/limit/replay"
	"github.com/warrenmq/warren/fsm"
)

// StreamReader delivers a stream's messages to one consumer, in order. It has its own goroutine, so
// a consumer that reads from disk does not delay the others. Safe for concurrent use.
type StreamReader struct {
	dispatcher  *Dispatcher
	consumer    *Consumer
	filter      streamarg.Filter // cleared when the goroutine ends, because deliveries may keep the reader
	fingerprint uint64           // of filter
	cursor      *cursor          // nil unless the consumer named one
	signal      chan struct{}    // capacity 1; wakes the goroutine
	stopped     chan struct{}    // closed when the consumer leaves
	missed      atomic.Uint64    // messages that retention removed before they were read

	// remote is nil unless the consumer's own node serves it. The reader then has no goroutine. The
	// dispatcher's mu guards what changes.
	remote       *Remote
	remoteJoined bool

	// mu guards these fields. It is not held during a disk read. While the reader runs, only its
	// goroutine writes next.
	mu       sync.Mutex
	next     uint64     // the first sequence that was neither delivered nor skipped
	pending  pendingSet // with a cursor: the unacknowledged and the requeued messages
	requeued []uint64   // a heap of the part of pending to deliver again

	// Only the goroutine uses these fields.
	batch   streamBatch
	pace    replay.Pace
	known   uint64        // the position that the consumer's owner has learned from deliveries or Skipped
	savedAt time.Duration // when saveSkipped last saved the position, since Env.Began
}

func (d *Dispatcher) newReader(c *Consumer, filter streamarg.Filter) *StreamReader {
	return &StreamReader{dispatcher: d, consumer: c, filter: filter, fingerprint: filter.Fingerprint(),
		signal: make(chan struct{}, 1), stopped: make(chan struct{}), batch: streamBatch{count: ReadAheadCount},
		pace: replay.Pace{Sizes: &replaySizes}}
}

// State returns the state of a reader that has not started yet.
func (r *StreamReader) State() ReaderState {
	if c := r.cursor; c != nil {
		return ReaderState{Filter: r.filter, Fingerprint: r.fingerprint, Cursor: c.name, CursorNumber: c.number}
	}
	next, _ := r.Progress()
	return ReaderState{Filter: r.filter, Next: next, Remote: r.remote}
}

// Cursor returns the name of the consumer's cursor, or "" if it has none.
func (r *StreamReader) Cursor() string {
	if r.cursor == nil {
		return ""
	}
	return r.cursor.name
}

// Progress returns the sequence at which the reader continues, and the number of messages that
// retention removed before it read them.
func (r *StreamReader) Progress() (next, missed uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if next = r.next; r.cursor != nil {
		next = max(next, r.cursor.next.Load())
	}
	return next, r.missed.Load()
}

// start starts the goroutine, at the cursor if that is ahead. The caller holds the dispatcher's mu.
func (r *StreamReader) start() {
	if r.cursor != nil {
		r.mu.Lock()
		r.next = max(r.next, r.cursor.next.Load())
		r.mu.Unlock()
	}
	r.dispatcher.env.Go(r.run)
}

func (r *StreamReader) wake() {
	select {
	case r.signal <- struct{}{}:
	default:
	}
}

// readerWait says what a reader's goroutine waits for after a step.
type readerWait struct {
	messages bool          // a new message
	timeout  time.Duration // 0 for none
}

// run delivers until the consumer leaves or the leadership ends.
func (r *StreamReader) run() {
	d := r.dispatcher
	defer func() { r.filter = streamarg.Filter{} }()
	defer r.batch.drop(d.env)
	defer r.pace.Count(&d.env.replays, false)
	r.known = r.next
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	for {
		grown := *d.stream.grown.Load() // before the read, so that no append is missed
		more, wait, err := r.step()
		if err != nil {
			wait = r.readFailed(err)
		}
		if r.consumer.Link != nil && !r.finishDrain() {
			wait.timeout = leaseRetry
		}
		if save := r.saveSkipped(); save > 0 && (wait.timeout == 0 || save < wait.timeout) {
			wait.timeout = save
		}
		if more {
			r.wake()
		}
		if !wait.messages {
			grown = nil
		}
		var timeout <-chan time.Time
		if wait.timeout > 0 {
			timer.Reset(wait.timeout)
			timeout = timer.C
		}
		select {
		case <-r.signal:
		case <-grown:
		case <-timeout:
			r.batch.drop(d.env)
		case <-r.stopped:
			return
		case <-d.env.Ended:
			return
		}
	}
}

// step delivers one requeued message or one batch. more is true if it should be called again at
// once.
func (r *StreamReader) step() (more bool, wait readerWait, err error) {
	env := r.dispatcher.env
	switch {
	case !env.mayDeliver():
		return false, readerWait{timeout: leaseRetry}, nil
	case !r.consumer.ready():
		return false, readerWait{timeout: r.batch.keep(env)}, nil
	case r.consumer.StreamUnacked != nil && r.consumer.StreamUnacked.Load() >= MaxStreamUnacked:
		return false, readerWait{timeout: unackedRetry}, nil
	}
	r.mu.Lock()
	requeued := len(r.requeued) > 0
	r.mu.Unlock()
	if requeued {
		return r.redeliver()
	}
	if len(r.batch.messages) > 0 {
		_, wait = r.deliverRead()
		return wait.messages, wait, nil // the stream may have grown since the batch was read
	}
	end, published := env.Machine.StreamEnd(r.dispatcher.queue.Number)
	plan := r.pace.Plan(&env.replays, r.next, end, published, time.Since(env.Began))
	if plan.Count == 0 {
		return false, readerWait{messages: true, timeout: plan.Wait}, nil
	}
	return r.readAndDeliver(plan)
}

// readAndDeliver reads a batch and delivers as much of it as the consumer can take.
func (r *StreamReader) readAndDeliver(plan replay.Plan) (more bool, wait readerWait, err error) {
	if !plan.Replay && len(r.filter.Expression) == 0 { // an expression can make a live read as costly
		return r.readAndDeliverNow(plan)
	}
	d := r.dispatcher
	d.env.replays.InTurn(d.queue.Vhost, r.stopped, d.env.Ended, func() { more, wait, err = r.readAndDeliverNow(plan) })
	return more, wait, err
}

func (r *StreamReader) readAndDeliverNow(plan replay.Plan) (more bool, wait readerWait, err error) {
	env := r.dispatcher.env
	read, err := r.batch.read(env, &r.dispatcher.queue, r.next, plan, &r.filter)
	if err != nil {
		return false, wait, err
	}
	r.skipRemoved(read.First)
	messages, cost := max(len(read.Messages), 1), r.batch.cost+int64(read.Oversized)
	r.pace.Record(&env.replays, r.dispatcher.queue.Vhost, plan, uint64(messages), cost, time.Since(env.Began))
	if read.Behind == 0 {
		r.pace.Count(&env.replays, false)
	}
	if !env.mayDeliver() { // the wait and the read can be long
		r.batch.drop(env)
		return false, readerWait{timeout: leaseRetry}, nil
	}
	if read.Oversized > 0 {
		return r.deliverOversized(read.Oversized)
	}
	more, wait = r.deliverRead()
	return more, wait, nil
}

// deliverRead delivers from the batch, and counts what remains of it as kept.
func (r *StreamReader) deliverRead() (more bool, wait readerWait) {
	covered := r.deliverBatch()
	remains := len(r.batch.messages) > 0
	r.batch.keep(r.dispatcher.env)
	if !covered {
		return false, readerWait{timeout: connio.ReserveRetry}
	}
	return remains || r.batch.behind > 0, readerWait{messages: true}
}

// skipRemoved moves the reader to the first retained message, if retention has overtaken it.
func (r *StreamReader) skipRemoved(first uint64) {
	if r.next < first {
		r.countMissed(first - r.next)
		r.mu.Lock()
		r.next = first
		r.mu.Unlock()
	}
}

func (r *StreamReader) countMissed(n uint64) {
	r.missed.Add(n)
	r.dispatcher.stream.missed.Add(n)
	r.dispatcher.env.Missed.Add(n)
}

// deliverBatch delivers the messages that were read, as far as the consumer can take them. It
// returns false if the output budget is used up.
func (r *StreamReader) deliverBatch() bool {
	d, b := r.dispatcher, &r.batch
	age := time.Since(d.env.Began)
	r.mu.Lock()
	defer r.mu.Unlock()
	for len(b.messages) > 0 {
		if len(r.requeued) > 0 || !r.consumer.ready() {
			return true
		}
		m := &b.messages[0]
		if !d.env.Outgoing.ReserveFor(d.queue.Number, len(m.Body)) {
			return false
		}
		delivered := r.deliverNext(m, age)
		d.env.Outgoing.Release(len(m.Body))
		if !delivered {
			return true
		}
		b.messages = b.messages[1:]
	}
	r.next = max(r.next, b.end)
	b.finish(d.env)
	return true
}

// deliverNext delivers a message for the first time. The caller holds mu, which makes its
// settlement wait until the message is pending.
func (r *StreamReader) deliverNext(m *fsm.Message, age time.Duration) bool {
	if !r.consumer.deliver(m, age, false) {
		return false
	}
	r.dispatcher.meter.CountDelivery(r.consumer.AutoAck, false)
	if r.next, r.known = m.Sequence+1, m.Sequence+1; r.cursor != nil {
		r.pending.add(m.Sequence)
	}
	return true
}

// withMessage reads the first message from a sequence on, whose body has the given size, and calls
// use with mu held. m is nil if there is none. The message is in memory only while the output budget
// covers it.
func (r *StreamReader) withMessage(from uint64, size int,
	use func(m *fsm.Message, matches bool)) (more bool, wait readerWait, err error) {
	d := r.dispatcher
	if !d.env.Outgoing.ReserveFor(d.queue.Number, size) {
		return false, readerWait{timeout: connio.ReserveRetry}, nil
	}
	defer d.env.Outgoing.Release(size)
	read, err := d.env.Machine.ReadStream(d.queue.Number, from, 1, size, nil)
	corrupt := d.env.Unrepairable.Skippable(err)
	if err != nil && corrupt == nil {
		return false, wait, err
	}
	var m *fsm.Message
	if len(read.Messages) > 0 && read.First <= from { // retention may have removed it meanwhile
		m = &read.Messages[0]
		convert.Expand(m, d.queue.Name)
		m.Properties = streamarg.AppendWithOffset(nil, m.Properties, m.Sequence)
	}
	matches := m != nil && r.filter.Matches(m.Properties) // settlements must not wait for this
	r.mu.Lock()
	defer r.mu.Unlock()
	if corrupt != nil {
		r.next = max(r.next, corrupt.Sequences[0]+1)
	}
	use(m, matches)
	return true, wait, nil
}

// deliverOversized delivers the next message, which is too large for a batch.
func (r *StreamReader) deliverOversized(size int) (more bool, wait readerWait, err error) {
	return r.withMessage(r.next, size, func(m *fsm.Message, matches bool) {
		switch {
		case m == nil:
		case matches:
			r.deliverNext(m, time.Since(r.dispatcher.env.Began))
		default:
			r.next = m.Sequence + 1
		}
	})
}

// redeliver delivers the first requeued message.
func (r *StreamReader) redeliver() (more bool, wait readerWait, err error) {
	d := r.dispatcher
	r.mu.Lock()
	sequence := r.requeued[0]
	r.mu.Unlock()
	return r.withMessage(sequence, d.env.Machine.NextSize(d.queue.Number, 0, sequence), func(m *fsm.Message, _ bool) {
		switch {
		case r.requeued[0] != sequence: // an earlier message was requeued during the read
		case m == nil || m.Sequence != sequence:
			bySequence.Pop(&r.requeued)
			r.pending.remove(sequence)
			r.countMissed(1)
		default:
			if m.Redelivered = true; r.consumer.deliver(m, time.Since(d.env.Began), false) {
				bySequence.Pop(&r.requeued)
				d.meter.CountDelivery(false, true)
			}
		}
	})
}

// readFailed reports a read error, and waits before the next attempt, whatever credit arrives.
func (r *StreamReader) readFailed(err error) readerWait {
	d := r.dispatcher
	d.mu.Lock()
	if !d.backingOff() { // one report for all readers
		d.readFailed(err)
	}
	d.mu.Unlock()
	select {
	case <-time.After(corruptionRetry):
	case <-r.stopped:
	case <-d.env.Ended:
	}
	return readerWait{timeout: leaseRetry}
}
