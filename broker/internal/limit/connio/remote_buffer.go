package connio

import (
	"sync"
	"sync/atomic"
)

// RemoteBuffer counts the bytes that are in flight to a client of another node, or wait in that
// node's Outgoing. They count against Budget.Reserve as those of a local Outgoing do. Safe for
// concurrent use.
type RemoteBuffer struct {
	Budget *Budget // may be nil; set before the first call
	Owner  *Owner  // likewise
	bytes  atomic.Int64

	hasLarge atomic.Bool // large may not be empty
	mu       sync.Mutex
	large    []int64 // sizes of the messages that are charged to Budget.Large; guarded by mu
}

// Bytes returns the sum of all calls of Add, which may be negative.
func (r *RemoteBuffer) Bytes() int64 { return r.bytes.Load() }

// Add adds the bytes of one message, or removes bytes if n is negative.
func (r *RemoteBuffer) Add(n int64) {
	now := r.bytes.Add(n)
	if before := now - n; r.Budget != nil && max(now, before) > MinBuffered {
		r.Budget.charge(r.Owner, r.Budget.excess(now)-r.Budget.excess(before))
	}
	if n > LargeBody || r.hasLarge.Load() {
		r.trackLarge(n)
	}
}

// trackLarge charges a large message to Budget.Large, and releases all of them once the buffer is
// nearly empty.
func (r *RemoteBuffer) trackLarge(added int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if added > LargeBody {
		r.hasLarge.Store(true) // before bytes is read, so that a concurrent Add is not missed
		r.large = append(r.large, added)
		r.Budget.pool().AcquireFor(r.Owner, added)
	}
	if r.bytes.Load() <= MinBuffered {
		for _, size := range r.large {
			r.Budget.pool().ReleaseFor(r.Owner, size)
		}
		r.large = nil
		r.hasLarge.Store(false)
	}
}

// Close releases the bytes. It lowers the count so far that no later Add charges the budget. Call it
// at most once.
func (r *RemoteBuffer) Close() { r.Add(-1 << 62) }
