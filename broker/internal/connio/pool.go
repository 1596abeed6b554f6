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
	// maxTickets is the number of waiters per size class that keep their place in line.
	maxTickets = 256
	// ticketLifetime is how long a waiter keeps its place without asking again.
	ticketLifetime = 10 * ReserveRetry
)

// Pool bounds the memory of bodies that must be held in one piece. It never blocks: a caller that is
// refused asks again after ReserveRetry, and callers are served in the order of their first request.
// A body that exceeds the capacity is admitted alone. A nil Pool admits everything. Safe for
// concurrent use.
type Pool struct {
	capacity func() int64
	backlog  func() int64

	mu           sync.Mutex
	medium, huge sizeClass
}

// sizeClass is the part of a Pool for one range of body sizes.
type sizeClass struct {
	used    int64
	tickets []ticket // oldest first
}

// ticket is a waiter's place in line.
type ticket struct {
	waiter  uint64
	bytes   int64
	renewed time.Time
}

// NewPool returns an empty Pool. capacity returns its size in bytes. backlog, which may be nil,
// returns the bytes of bodies that were released but are still in memory.
func NewPool(capacity, backlog func() int64) *Pool {
	if backlog == nil {
		backlog = func() int64 { return 0 }
	}
	return &Pool{capacity: capacity, backlog: backlog}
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
	if p == nil {
		return true
	}
	capacity, ahead := p.capacity()/mediumShare, int64(0)
	if bytes > MediumBody {
		capacity, ahead = p.capacity(), p.backlog()
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	c, now := p.classOf(bytes), time.Now()
	c.tickets = slices.DeleteFunc(c.tickets, func(t ticket) bool { return now.Sub(t.renewed) > ticketLifetime })
	at := 0
	for ahead += c.used; at < len(c.tickets) && c.tickets[at].waiter != waiter; at++ {
		ahead += c.tickets[at].bytes
	}
	switch {
	case ahead == 0 || ahead+bytes <= capacity:
		c.used += bytes
		c.tickets = slices.Delete(c.tickets, at, min(at+1, len(c.tickets)))
		return true
	case at < len(c.tickets):
		c.tickets[at] = ticket{waiter, bytes, now}
	case at < maxTickets:
		c.tickets = append(c.tickets, ticket{waiter, bytes, now})
	}
	return false
}

// Acquire charges a body whether or not it fits.
func (p *Pool) Acquire(bytes int64) { p.adjust(bytes, bytes) }

// Release undoes Acquire or a successful TryAcquire.
func (p *Pool) Release(bytes int64) { p.adjust(bytes, -bytes) }

func (p *Pool) adjust(size, change int64) {
	if p != nil {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.classOf(size).used += change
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
