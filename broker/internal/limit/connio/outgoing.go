package connio

import (
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/warrenmq/warren/broker/internal/limit/waits"
)

// Limits of an Outgoing, in bytes.
const (
	highWater      = 1 << 20  // deliveries to consumers pause above this
	MinBuffered    = 64 << 10 // deliveries pause above this while the shared budget is exhausted
	accountingStep = 16 << 10 // granularity of updates to the shared budget
	MaxBuffered    = 8 << 20  // gets and the connection's reader pause above this
	maxSpareBuffer = 4 << 20  // larger buffers are never reused
	smallBuffer    = 16 << 10 // larger buffers are reused only while they are needed
	writeChunk     = 1 << 20  // the client must read this much within writeTimeout
)

// writeTimeout is how long a client may take to read one chunk before the write fails.
const writeTimeout = 30 * time.Second

// bufferRetention is how long a large buffer is kept after it was last needed.
const bufferRetention = time.Second

// Outgoing is a connection's output buffer. Any goroutine may append to it. Its writer writes
// everything that has accumulated in as few calls as possible, without waiting for more. Safe for
// concurrent use.
type Outgoing struct {
	conn    net.Conn
	drained func()                        // called by the writer, without locks, when Writable becomes true again
	budget  *Budget                       // shared by all connections; may be nil
	waits   atomic.Pointer[waits.Account] // see SetWaits
	writer  Worker
	ended   atomic.Pointer[func(error)] // nil until Start

	mu         sync.Mutex
	owner      *Owner        // may be nil
	large      []queuedLarge // messages that precede buf, oldest first
	largeBytes int           // their total size
	buf        []byte
	pending    []Pending // producers whose frames are appended to buf before the next write
	spare      []byte
	writing    int         // bytes in the write in progress
	writeBegan time.Time   // when the socket was given the current chunk; zero while the writer is idle
	slowCheck  *time.Timer // nil unless AllowSlowReader was called
	withheld   int         // see Withhold
	charged    int         // bytes charged to budget
	lastFilled time.Time   // when a large buffer was last needed
	throttled  bool
	closed     bool
	written    chan struct{} // closed after the next write; nil without waiters

	idle      time.Duration // time without a write after which heartbeat is called
	heartbeat func()
	beats     *time.Timer // nil without heartbeats
	lastWrite time.Time   // when the socket was given the last chunk, or Beat was called
}

// BudgetOf returns the budget that o charges, which may be nil. It is not a method, because those of
// Outgoing are public.
func BudgetOf(o *Outgoing) *Budget { return o.budget }

// NewOutgoing returns an empty output buffer for conn. budget and drained may be nil.
func NewOutgoing(conn net.Conn, budget *Budget, drained func()) *Outgoing {
	return &Outgoing{conn: conn, budget: budget, drained: drained}
}

// SetOwner names the connection of o. Call it before the first delivery. It is not a method, because
// those of Outgoing are public.
func SetOwner(o *Outgoing, owner *Owner) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if b := o.budget; b != nil {
		b.charge(o.owner, -b.excess(int64(o.charged)))
		b.charge(owner, b.excess(int64(o.charged)))
	}
	o.owner = owner
}

// Withhold charges a message that waits outside of o for the protocol's flow control. It counts
// towards Writable and the shared budgets, but does not stop the connection's reader. Call release
// before appending a frame, whose write then resumes the deliveries.
func Withhold(o *Outgoing, bytes int) (release func()) {
	adjust := func(change int) {
		o.mu.Lock()
		defer o.mu.Unlock()
		if bytes > LargeBody {
			o.budget.pool().adjust(o.owner, int64(bytes), int64(change))
		}
		o.withheld += change
		o.account()
	}
	adjust(bytes)
	return func() { adjust(-bytes) }
}

// waiting returns the number of bytes that have not been written. The caller holds mu.
func (o *Outgoing) waiting() int { return o.largeBytes + len(o.buf) + o.writing }

// account charges the buffered bytes to the shared budget. The caller holds mu.
func (o *Outgoing) account() {
	now := o.waiting() + o.withheld
	if change := now - o.charged; o.budget != nil &&
		(change >= accountingStep || -change >= accountingStep || now == 0 && change != 0) {
		o.budget.bytes.Add(int64(change))
		o.budget.charge(o.owner, o.budget.excess(int64(now))-o.budget.excess(int64(o.charged)))
		o.charged = now
	}
}

// Append calls add to append to the buffer. It does not block, and does nothing after Close.
func (o *Outgoing) Append(add func(b []byte) []byte) {
	o.mu.Lock()
	if !o.closed {
		o.buf = add(o.buf)
		o.account()
	}
	o.mu.Unlock()
	o.wake()
}

// Pending produces frames just before a write, so that events that accumulate meanwhile, such as a
// channel's confirms, can be coalesced.
type Pending interface {
	// AppendPending appends frames to b and returns the result. It is called with the Outgoing's
	// lock held, so it must not block, call the Outgoing, or take a lock that callers of the
	// Outgoing hold.
	AppendPending(b []byte) []byte
}

// Pend schedules one call of p.AppendPending, which happens at the next write or call of
// AppendBehind. The frames that p produces follow everything appended until then. Pend does not
// block, and does nothing after Close. It does not deduplicate, so p must track whether it is
// already scheduled.
func (o *Outgoing) Pend(p Pending) {
	o.mu.Lock()
	if !o.closed {
		o.pending = append(o.pending, p)
	}
	o.mu.Unlock()
	o.wake()
}

// AppendBehind is like Append, but first appends all frames that were scheduled with Pend. Use it
// for a frame that must not overtake those, such as a channel's close after its confirms.
func (o *Outgoing) AppendBehind(add func(b []byte) []byte) {
	o.mu.Lock()
	if !o.closed {
		o.collect()
		o.buf = add(o.buf)
		o.account()
	}
	o.mu.Unlock()
	o.wake()
}

// collect appends the pending frames to the buffer. The caller holds mu.
func (o *Outgoing) collect() {
	for i, p := range o.pending {
		o.buf = p.AppendPending(o.buf)
		o.pending[i] = nil
	}
	o.pending = o.pending[:0]
}

// Writable reports whether the buffer can take more deliveries for consumers.
func (o *Outgoing) Writable() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	waiting := o.waiting() + o.withheld
	if o.closed || waiting >= highWater ||
		waiting >= MinBuffered && o.budget != nil && o.budget.bytes.Load() >= o.budget.limit {
		o.throttled = true
		return false
	}
	return true
}

// Full reports whether the buffer has reached its hard limit or is closed. Only essential frames
// may be added to a full buffer.
func (o *Outgoing) Full() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.closed || o.waiting() >= MaxBuffered
}

// Buffered returns the number of bytes that have not been written yet.
func (o *Outgoing) Buffered() int {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.waiting()
}

// WaitForRoom blocks while the buffer is at its hard limit, or its vhost's buffers are, so that a
// client must read before it can request more. It returns early when done is closed.
func (o *Outgoing) WaitForRoom(done <-chan struct{}) {
	for {
		o.mu.Lock()
		full := !o.closed && (o.waiting() >= MaxBuffered || len(o.buf) >= 2*MinBuffered && o.budget.isOverrunBy(o.owner))
		if !full {
			o.mu.Unlock()
			return
		}
		if o.written == nil {
			o.written = make(chan struct{})
		}
		written := o.written
		o.mu.Unlock()
		select {
		case <-time.After(time.Second): // other connections may have freed the budget
		case <-written:
		case <-done:
			return
		}
	}
}

// wakeWaiters makes the callers of WaitForRoom check again. The caller holds mu.
func (o *Outgoing) wakeWaiters() {
	if o.written != nil {
		close(o.written)
		o.written = nil
	}
}

// Close ends the writer once the data appended so far is written.
func (o *Outgoing) Close() {
	o.mu.Lock()
	o.closed = true
	o.stopHeartbeats()
	o.wakeWaiters()
	o.mu.Unlock()
	o.wake()
}
