package connio

import "sync/atomic"

// RemoteBuffer counts the bytes that are in flight to a client of another node, or wait in that
// node's Outgoing. They count against Budget.Reserve as those of a local Outgoing do. Safe for
// concurrent use.
type RemoteBuffer struct {
	Budget *Budget // may be nil; set before the first call
	bytes  atomic.Int64
}

// Bytes returns the sum of all calls of Add, which may be negative.
func (r *RemoteBuffer) Bytes() int64 { return r.bytes.Load() }

// Add adds bytes, or removes them if n is negative.
func (r *RemoteBuffer) Add(n int64) {
	now := r.bytes.Add(n)
	if before := now - n; r.Budget != nil && max(now, before) > minBuffered {
		r.Budget.reserved.Add(r.Budget.excess(now) - r.Budget.excess(before))
	}
}

// Close releases the bytes. It lowers the count so far that no later Add charges the budget. Call it
// at most once.
func (r *RemoteBuffer) Close() { r.Add(-1 << 62) }
