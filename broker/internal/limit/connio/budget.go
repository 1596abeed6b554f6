package connio

import (
	"hash/fnv"
	"sync/atomic"
	"time"
)

const (
	// largeMessageShare caps the bytes that one connection counts against Reserve at
	// 1/largeMessageShare of the budget, so that a single slow client cannot stop the others.
	largeMessageShare = 8
	// forceInterval is how often Reserve admits one message regardless of the limit, so that
	// deliveries progress however slow the clients are. Budget.Large still applies.
	forceInterval = time.Second
	// ReserveRetry is how long a caller should wait after Reserve has failed.
	ReserveRetry = 50 * time.Millisecond
)

// Budget bounds the memory that all connections together use for one purpose, so that any number of
// slow or blocked clients cannot exhaust it. Safe for concurrent use.
type Budget struct {
	bytes      atomic.Int64
	reserved   atomic.Int64 // bytes of large messages and backlogs that count against Reserve
	lastForced atomic.Int64 // when Reserve last exceeded the limit, in Unix ns
	limit      int64
	// vhosts divides the buffers' part of reserved by a hash of the vhost, so that deliveries take no
	// lock. Vhosts with the same hash count as one.
	vhosts [1021]atomic.Int64
	queued vhostBytes // of requests; see Waiting.join

	// Large, which may be nil, bounds the bodies above LargeBody that Reserve admits. Set it before
	// the first call.
	Large *Pool
	// Partials bounds what the same connections have partly received.
	Partials Partials
}

// pool returns Large. b may be nil.
func (b *Budget) pool() *Pool {
	if b == nil {
		return nil
	}
	return b.Large
}

// NewBudget returns an unused budget of limit bytes.
func NewBudget(limit int) *Budget { return &Budget{limit: int64(limit)} }

// Used returns the bytes that connections have charged to the budget.
func (b *Budget) Used() int64 { return b.bytes.Load() }

// Reserved returns the bytes that Reserve compares with the limit.
func (b *Budget) Reserved() int64 { return b.reserved.Load() }

// excess returns the part of a connection's buffered bytes that counts towards reservations.
func (b *Budget) excess(bytes int64) int64 {
	return min(max(bytes-MinBuffered, 0), b.limit/largeMessageShare)
}

// Reserve reserves output space for a message of the given size and reports whether it succeeded.
// Small messages always succeed. The caller calls Release once the message is in an Outgoing or a
// RemoteBuffer, which accounts for it from then on.
//
// Outgoing.Writable bounds each connection, but even one large message per connection can exhaust
// memory if many clients receive one at once.
func (b *Budget) Reserve(bytes int) bool { return b.ReserveFor(0, bytes) }

// ReserveFor is Reserve for a caller that keeps its place in line for a large message; see
// Pool.TryAcquire.
func (b *Budget) ReserveFor(waiter uint64, bytes int) bool { return b.ReserveAs(nil, waiter, bytes) }

// ReserveAs is ReserveFor that charges a large message to o, which may be nil, until ReleaseAs.
func (b *Budget) ReserveAs(o *Owner, waiter uint64, bytes int) bool {
	if bytes <= LargeBody {
		return b.reserve(waiter, bytes)
	}
	if !b.Large.TryAcquireFor(o, waiter, int64(bytes)) {
		return false
	}
	if !b.reserve(waiter, bytes) {
		b.Large.ReleaseFor(o, int64(bytes))
		return false
	}
	return true
}

// charge changes the reserved bytes of a connection's buffer. o may be nil.
func (b *Budget) charge(o *Owner, change int64) {
	b.reserved.Add(change)
	if o != nil && change != 0 {
		b.reservedBy(o.Vhost).Add(change)
	}
}

func (b *Budget) reservedBy(vhost string) *atomic.Int64 {
	h := fnv.New32a()
	_, _ = h.Write([]byte(vhost)) // never fails
	return &b.vhosts[h.Sum32()%uint32(len(b.vhosts))]
}

// isOverrunBy reports whether the buffers hold more than deliveries explain, and a connection's vhost
// alone exceeds the limit. b and o may be nil.
func (b *Budget) isOverrunBy(o *Owner) bool {
	return b != nil && o != nil && b.bytes.Load() > 2*b.limit && b.reservedBy(o.Vhost).Load() > b.limit
}

// exceededByOther reports whether a vhost holds little, and the limit is exceeded only because of the
// vhost that holds the most.
func (b *Budget) exceededByOther(vhost string) bool {
	own, largest := b.reservedBy(vhost).Load(), int64(0)
	if vhost == "" || own > b.limit/reserveShare {
		return false
	}
	for i := range b.vhosts {
		largest = max(largest, b.vhosts[i].Load())
	}
	return largest > own && b.reserved.Load()-largest <= b.limit
}

func (b *Budget) reserve(waiter uint64, bytes int) bool {
	size := b.excess(int64(bytes))
	if size == 0 || b.reserved.Add(size)-size <= b.limit || b.exceededByOther(b.Large.vhostOf(waiter)) {
		return true
	}
	now, last := time.Now().UnixNano(), b.lastForced.Load()
	if now-last >= int64(forceInterval) && b.lastForced.CompareAndSwap(last, now) {
		return true
	}
	b.reserved.Add(-size)
	return false
}

// Release undoes Reserve.
func (b *Budget) Release(bytes int) { b.ReleaseAs(nil, bytes) }

// ReleaseAs undoes ReserveAs.
func (b *Budget) ReleaseAs(o *Owner, bytes int) {
	b.reserved.Add(-b.excess(int64(bytes)))
	if bytes > LargeBody {
		b.Large.ReleaseFor(o, int64(bytes))
	}
}
