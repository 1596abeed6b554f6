package connio

import (
	"slices"
	"sync/atomic"
	"time"
)

// stallTime is how long a socket accepts no write before it counts as stalled. That includes
// very slow readers, because the kernel accepts more only once much of its buffer is free.
const stallTime = 1500 * time.Millisecond

// IsStalled reports whether o holds a large body, and its write in progress has taken stallTime.
func IsStalled(o *Outgoing) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return len(o.large) > 0 && !o.writeBegan.IsZero() && time.Since(o.writeBegan) >= stallTime
}

// QoS0Watch tells the leader when a client of any node has stopped reading a large delivery at
// QoS 0 whose memory is needed. Only closing the connection frees that memory.
type QoS0Watch struct {
	size    atomic.Int64 // of the last large body if it has QoS 0 and is unwritten, and otherwise 0
	blocked time.Time    // the first of the reports without progress; zero after one with progress
}

// Delivered records a delivery. Any goroutine may call it.
func (w *QoS0Watch) Delivered(size int, qos0 bool) {
	switch {
	case size <= LargeBody:
	case qos0:
		w.size.Store(int64(size))
	default:
		w.size.Store(0)
	}
}

// Credited forgets the body if credit nearly empties r, which shows that the client's node has
// written it. Report cannot tell that from a body in flight. Call it before the credit lets the
// next delivery start.
func (w *QoS0Watch) Credited(r *RemoteBuffer, credit int64) {
	if r.hasLarge.Load() && r.Bytes()-credit <= MinBuffered {
		w.size.Store(0)
	}
}

// Report takes the bytes that the socket has accepted since the last call, and those that still
// wait. It returns the size of the stalled body, or 0. Calls must not overlap.
func (w *QoS0Watch) Report(sent, pending int64) (stalled int64) {
	switch {
	case sent > 0 || pending <= LargeBody:
		w.blocked = time.Time{}
	case w.blocked.IsZero():
		w.blocked = time.Now()
	case time.Since(w.blocked) >= stallTime:
		return w.size.Load()
	}
	return 0
}

// DelaysOtherTraffic reports whether a caller waits for memory that a vhost's QoS 0 body of the
// given size uses. The vhost's other deliveries at QoS 0 do not count, or devices on slow links
// would displace each other.
func (p *Pool) DelaysOtherTraffic(vhost string, bytes int64) bool {
	if p == nil {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	c := p.classOf(bytes)
	c.expire()
	return slices.ContainsFunc(c.tickets, func(t ticket) bool { return !t.qos0 || t.vhost != vhost })
}
