package dispatch

import (
	"context"
	"slices"
	"sync/atomic"

	"github.com/warrenmq/warren/broker/internal/format/streamarg"
	"github.com/warrenmq/warren/broker/internal/leader/proposer"
	"github.com/warrenmq/warren/fsm"
)

// stream is the part of a Dispatcher that only a stream has. Such a dispatcher delivers nothing
// itself: it tracks the consumers, and each of them has a StreamReader.
type stream struct {
	grown   atomic.Pointer[chan struct{}] // closed and replaced after messages were appended
	missed  atomic.Uint64                 // see Dispatcher.Missed
	cursors map[string]*cursor            // those used in this leadership; guarded by the dispatcher's mu

	// The consumers that their own nodes serve. Guarded by the dispatcher's mu.
	servers map[string]int          // their number on each node
	groups  map[string]*memberGroup // by name
}

func newStream() *stream {
	s := &stream{cursors: map[string]*cursor{}, servers: map[string]int{}, groups: map[string]*memberGroup{}}
	s.grown.Store(new(make(chan struct{})))
	return s
}

// IsStream reports whether the queue is a stream.
func (d *Dispatcher) IsStream() bool { return d.stream != nil }

// Missed returns how often, in this leadership, retention removed a message of a stream before a
// consumer had read it.
func (d *Dispatcher) Missed() uint64 {
	if d.stream == nil {
		return 0
	}
	return d.stream.missed.Load()
}

// wakeReaders is the delivery loop's work for a stream. It wakes the readers that wait for new
// messages, so that Wake costs the same for any number of them.
func (d *Dispatcher) wakeReaders() (closed bool) {
	close(*d.stream.grown.Swap(new(make(chan struct{}))))
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.consumers.n == 0 {
		d.running.Store(false)
	}
	for server := range d.stream.servers {
		d.env.NotifyCommit(server)
	}
	return d.closed
}

// JoinStream is Join for a stream. It creates the consumer's cursor through the submission queue
// client if there is none, and can then also fail with the error of that command.
func (d *Dispatcher) JoinStream(ctx context.Context, c *Consumer, o streamarg.Options, client *proposer.Queue,
	started func()) error {
	start := o.Start.Resolve(d.env.Machine, d.queue.Number, d.env.Clock.Now())
	if start == 0 {
		return ErrClosed
	}
	r := d.newReader(c, o.Filter)
	if o.Cursor == "" {
		r.next = start
	} else {
		var err error
		if r.cursor, err = d.openCursor(ctx, client, o.Cursor, start); err != nil {
			return err
		}
		defer d.finishOpening(r.cursor)
	}
	c.window.mu.Lock()
	c.Reader = r
	c.window.mu.Unlock()
	return d.Join(ctx, c, started)
}

// ReaderState is what a new leader needs to continue a stream's consumer.
type ReaderState struct {
	Next         uint64 // sequence after the last message delivered or skipped; 0 if the cursor decides
	Filter       streamarg.Filter
	Fingerprint  uint64 // of the original Filter, which a cancelled consumer no longer has
	Cursor       string
	CursorNumber uint64
	Requeued     []uint64 // requeued messages of a cursor that were not delivered again
	Remote       *Remote  // nil unless the consumer's own node serves it
}

// ResumeReader gives a consumer of an earlier leadership its reader, before the consumer is added to
// a Window. unacked lists its deliveries. It returns false if the consumer's cursor was reset or
// deleted meanwhile, in which case the consumer must not receive messages.
func (d *Dispatcher) ResumeReader(c *Consumer, state ReaderState, unacked []uint64) bool {
	r := d.newReader(c, state.Filter)
	c.Reader, r.next, r.fingerprint = r, state.Next, state.Fingerprint
	if state.Cursor == "" {
		return true
	}
	if r.cursor = d.resumeCursor(state.Cursor, state.CursorNumber); r.cursor == nil {
		return false
	}
	slices.Sort(unacked)
	for _, sequence := range state.Requeued {
		if _, held := slices.BinarySearch(unacked, sequence); !held { // otherwise the requeue is repeated
			r.requeued = append(r.requeued, sequence)
		}
	}
	slices.Sort(r.requeued) // a sorted list is a heap
	all := slices.Concat(unacked, r.requeued)
	slices.Sort(all)
	for _, sequence := range slices.Compact(all) {
		r.pending.add(sequence)
	}
	return true
}

// addReaders starts the readers of joined consumers, unless other ones use their cursors or are active
// in their groups. The caller holds mu.
func (d *Dispatcher) addReaders(consumers []*Consumer) {
	groups := map[string]bool{}
	for _, c := range consumers {
		switch r := c.Reader; {
		case r.remote != nil:
			d.stream.addRemote(r)
			groups[r.remote.Group] = true
		case r.cursor != nil:
			r.cursor.readers = append(r.cursor.readers, r)
			r.cursor.activate()
		default:
			r.start()
		}
	}
	for name := range groups { // only now, so that a new leader leaves an unchanged group alone
		d.chooseMember(name)
	}
}

// removeReader stops a reader, and starts the next one of its cursor. client is the submission queue
// of the reader's session. The caller holds mu.
func (d *Dispatcher) removeReader(r *StreamReader, client *proposer.Queue) {
	close(r.stopped)
	if r.remote != nil {
		d.stream.removeRemote(r)
		d.chooseMember(r.remote.Group)
	}
	c := r.cursor
	if c == nil {
		return
	}
	c.readers = slices.DeleteFunc(c.readers, func(x *StreamReader) bool { return x == r })
	r.mu.Lock()
	r.advance(client)
	_, pending := r.pending.firstExcept(nil)
	r.mu.Unlock()
	if !pending {
		c.activate()
		return
	}
	// A transaction of the session may yet acknowledge the pending messages. The next reader would
	// repeat its work, so it waits for a command without effect that follows the transaction.
	c.leaving++
	done := proposer.CompleterFunc(func(result fsm.Result) {
		d.mu.Do(func() {
			c.leaving--
			if result.Code == fsm.OK && !d.closed && c.isCurrent() {
				d.loadCursor(c)
				c.activate()
			}
		})
	})
	// Submit fails only after the leadership has ended.
	_ = client.Submit(context.Background(), false, proposer.NewSubmission(r.advanceTo(0), done))
}
