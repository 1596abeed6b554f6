package connio

import (
	"slices"
	"sync"
	"time"
)

const (
	// LargeBody is the size, in bytes, above which a body is written by reference and counts against
	// a Pool.
	LargeBody = 1 << 20
	// Bodies up to MediumBody bytes have a further 1/mediumShare of a Pool's capacity to themselves,
	// so that they do not wait for bodies that take seconds.
	MediumBody  = 4 << 20
	mediumShare = 4
	// maxTickets is the number of waiters per size class and vhost that keep their place in line.
	maxTickets = 256
	// ticketLifetime is how long a waiter keeps its place without asking again.
	ticketLifetime = 10 * ReserveRetry
)

// Pool bounds the memory of bodies that must be held in one piece. It never blocks: a caller that is
// refused asks again after ReserveRetry, and callers are served in the order of their first request,
// alternating between vhosts. A body that exceeds the capacity is admitted alone. A nil Pool admits
// everything. Safe for concurrent use.
type Pool struct {
	// VhostOf, which may be nil, returns the vhost of a caller of TryAcquire. Set it before the first call.
	VhostOf func(waiter uint64) string

	capacity func() int64
	backlog  func() int64

	mu           sync.Mutex
	medium, huge sizeClass
}

// sizeClass is the part of a Pool for one range of body sizes.
type sizeClass struct {
	used    int64
	owners  map[*Owner]*holding // the part of used that lasts as long as a client takes
	tickets []ticket            // in the order of service
	parked  []ticket            // for QoS 0, and not in line yet; oldest first
}

// ticket is a waiter's place in line.
type ticket struct {
	waiter         uint64
	bytes          int64
	vhost          string
	since, renewed time.Time
	overtaken      bool // a later body has used the reserve
	qos0           bool // see Owner.MQTT
}

// NewPool returns an empty Pool. capacity returns its size in bytes. backlog, which may be nil,
// returns the bytes of bodies that were released but are still in memory.
func NewPool(capacity, backlog func() int64) *Pool {
	if backlog == nil {
		backlog = func() int64 { return 0 }
	}
	return &Pool{capacity: capacity, backlog: backlog,
		medium: sizeClass{owners: map[*Owner]*holding{}}, huge: sizeClass{owners: map[*Owner]*holding{}}}
}

func (p *Pool) classOf(bytes int64) *sizeClass {
	if bytes <= MediumBody {
		return &p.medium
	}
	return &p.huge
}

// TryAcquire charges a body if it fits beside those of the earlier waiters, and reports whether it
// did. waiter identifies the caller across its attempts.
func (p *Pool) TryAcquire(waiter uint64, bytes int64) bool {
	return p == nil || p.tryAcquire(nil, ticket{waiter: waiter, bytes: bytes, vhost: p.vhostOf(waiter)})
}

// TryAcquireFor is TryAcquire for a body that is released with ReleaseFor. o may be nil.
func (p *Pool) TryAcquireFor(o *Owner, waiter uint64, bytes int64) bool {
	if o == nil {
		return p.TryAcquire(waiter, bytes)
	}
	return p == nil || p.tryAcquire(o, ticket{waiter: waiter, bytes: bytes, vhost: o.Vhost, qos0: o.MQTT})
}

// TryLend is TryAcquireFor with an Owner for this body alone. If ok is true, call release once.
func (p *Pool) TryLend(waiter uint64, vhost string, bytes int64, evict func(reason string)) (release func(), ok bool) {
	o := &Owner{Vhost: vhost, Evict: evict}
	return func() { p.ReleaseFor(o, bytes) }, p.TryAcquireFor(o, waiter, bytes)
}

func (p *Pool) vhostOf(waiter uint64) string {
	if p == nil || p.VhostOf == nil {
		return ""
	}
	return p.VhostOf(waiter)
}

func (p *Pool) tryAcquire(o *Owner, t ticket) bool {
	capacity, backlog := p.capacity()/mediumShare, int64(0)
	if t.bytes > MediumBody {
		capacity, backlog = p.capacity(), p.backlog()
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	c, now := p.classOf(t.bytes), time.Now()
	c.expire()
	t.since, t.renewed = now, now
	at, rank, found := c.place(t.waiter, t.vhost)
	if found {
		t.since, t.overtaken = c.tickets[at].since, c.tickets[at].overtaken
		c.tickets = slices.Delete(c.tickets, at, at+1)
	} else if t.qos0 && c.park(t, capacity) {
		return false
	}
	ahead := c.used + backlog
	for _, earlier := range c.tickets[:at] {
		ahead += earlier.bytes
	}
	switch {
	case fits(ahead, t.bytes, capacity):
	case rank == 0 && c.fitsReserve(t, at, c.used+backlog, capacity):
		if at > 0 {
			c.tickets[0].overtaken = true
		}
	default:
		if rank == 0 {
			at = c.passHolders(t.vhost, at, capacity)
		}
		if rank < maxTickets {
			c.tickets = slices.Insert(c.tickets, at, t)
		}
		return false
	}
	c.charge(o, t.bytes)
	return true
}

func fits(ahead, bytes, capacity int64) bool { return ahead == 0 || ahead+bytes <= capacity }

func (c *sizeClass) expire() {
	now := time.Now()
	expired := func(t ticket) bool { return now.Sub(t.renewed) > ticketLifetime }
	c.tickets, c.parked = slices.DeleteFunc(c.tickets, expired), slices.DeleteFunc(c.parked, expired)
}

// Acquire charges a body whether or not it fits.
func (p *Pool) Acquire(bytes int64) { p.AcquireFor(nil, bytes) }

// Release undoes Acquire or a successful TryAcquire.
func (p *Pool) Release(bytes int64) { p.ReleaseFor(nil, bytes) }

// AcquireFor is Acquire for the body of a connection. o may be nil.
func (p *Pool) AcquireFor(o *Owner, bytes int64) { p.adjust(o, bytes, bytes) }

// ReleaseFor undoes AcquireFor or a successful TryAcquireFor.
func (p *Pool) ReleaseFor(o *Owner, bytes int64) { p.adjust(o, bytes, -bytes) }

func (p *Pool) adjust(o *Owner, size, change int64) {
	if p != nil {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.classOf(size).charge(o, change)
	}
}

func (c *sizeClass) charge(o *Owner, change int64) {
	c.used += change
	switch h := c.owners[o]; {
	case o == nil || change == 0:
	case h == nil:
		c.owners[o] = &holding{bytes: change, since: time.Now()}
	case h.bytes+change == 0:
		delete(c.owners, o)
	default:
		h.bytes += change
	}
}

// Used returns the bytes that are charged.
func (p *Pool) Used() int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.medium.used + p.huge.used
}

// Contended reports whether a caller is waiting for memory that a body of the given size uses.
func (p *Pool) Contended(bytes int64) bool {
	if p == nil {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.ContainsFunc(p.classOf(bytes).tickets, func(t ticket) bool { return time.Since(t.renewed) <= ticketLifetime })
}
