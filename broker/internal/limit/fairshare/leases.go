package fairshare

import (
	"cmp"
	"context"
	"slices"
	"sync"
)

// Leases divides slots among the owners of jobs that may run forever. Unlike Slots, it takes no CPU
// time while jobs wait. Safe for concurrent use.
//
// A lease is tentative until its job has started and calls Commit. If no slot is free, an owner that
// holds at least two fewer than another gets a spare one, or else a tentative one of the other. Only
// Commit evicts a job that has started, so a job that cannot start interrupts none.
type Leases struct {
	limit, spare int

	mu              sync.Mutex // also guards every Lease
	owners          map[uint64]*lessee
	held, committed int
	lastTurn        uint64
}

// lessee holds the leases of one owner. The last of tentative or committed is evicted first.
type lessee struct {
	waiting, tentative, committed []*Lease
	turn                          uint64 // orders owners that hold equally many
}

func (o *lessee) held() int { return len(o.tentative) + len(o.committed) }

// Lease is a claim on a slot of Leases.
type Lease struct {
	leases  *Leases
	owner   uint64
	evict   func()
	granted chan struct{}
	list    *[]*Lease // the list of its lessee that it is in; nil once it has ended
}

// NewLeases returns slots for limit committed leases, and for spare further tentative ones. Without
// spare slots, nothing is evicted.
func NewLeases(limit, spare int) *Leases {
	return &Leases{limit: limit, spare: spare, owners: map[uint64]*lessee{}}
}

// Request gets in line for a slot. A free one goes to the owner that holds the fewest, and there to
// the oldest request. evict must make the job stop, and must not block or call Leases.
func (s *Leases) Request(owner uint64, evict func()) *Lease {
	s.mu.Lock()
	defer s.mu.Unlock()
	o := s.owners[owner]
	if o == nil {
		s.lastTurn++
		o = &lessee{turn: s.lastTurn}
		s.owners[owner] = o
	}
	l := &Lease{leases: s, owner: owner, evict: evict, granted: make(chan struct{})}
	l.move(&o.waiting)
	s.grant()
	return l
}

// Waiting reports whether the lease has yet to get its slot.
func (l *Lease) Waiting() bool {
	select {
	case <-l.granted:
		return false
	default:
		return true
	}
}

// Wait waits for the slot. If ctx ends, it releases the lease and fails.
func (l *Lease) Wait(ctx context.Context) error {
	select {
	case <-l.granted:
	case <-ctx.Done():
	}
	err := ctx.Err()
	if err != nil {
		l.Release()
	}
	return err
}

// Commit records that the job has started, and replaces its evict function. If too many have started,
// it evicts the newest job of the owner with the most. Commit returns false if the lease had ended.
func (l *Lease) Commit(evict func()) bool {
	s := l.leases
	s.mu.Lock()
	defer s.mu.Unlock()
	o := s.owners[l.owner]
	if l.list == nil || l.list != &o.tentative {
		return l.list != nil
	}
	l.evict = evict
	l.move(&o.committed)
	if s.committed > s.limit {
		for _, other := range s.owners {
			if len(other.committed) > len(o.committed) {
				o = other
			}
		}
		evictLast(o.committed)
		s.grant()
	}
	return true
}

// Release ends the lease, unless it is nil or has ended.
func (l *Lease) Release() {
	if l == nil {
		return
	}
	l.leases.mu.Lock()
	defer l.leases.mu.Unlock()
	if l.list != nil {
		l.move(nil)
		l.leases.grant()
	}
}

func evictLast(list []*Lease) {
	victim := list[len(list)-1]
	victim.move(nil)
	victim.evict()
}

// move appends the lease to another list of its lessee, or ends it if that is nil.
func (l *Lease) move(to *[]*Lease) {
	s, o := l.leases, l.leases.owners[l.owner]
	s.held, s.committed = s.held-o.held(), s.committed-len(o.committed)
	if l.list != nil {
		at := slices.Index(*l.list, l)
		*l.list = slices.Delete(*l.list, at, at+1)
	}
	l.list = to
	if to != nil {
		*to = append(*to, l)
	}
	s.held, s.committed = s.held+o.held(), s.committed+len(o.committed)
	if o.held()+len(o.waiting) == 0 {
		delete(s.owners, l.owner)
	}
}

// grant passes slots to waiting leases for as long as the rules allow.
func (s *Leases) grant() {
	for s.held < s.limit || s.spare > 0 {
		full := s.held >= s.limit+s.spare
		var next, largest *lessee
		for _, o := range s.owners {
			if len(o.waiting) > 0 && (next == nil || cmp.Or(o.held()-next.held(), cmp.Compare(o.turn, next.turn)) < 0) {
				next = o
			}
			if (!full || len(o.tentative) > 0) && (largest == nil || o.held() > largest.held()) {
				largest = o
			}
		}
		if next == nil || largest == nil || s.held >= s.limit && largest.held() < next.held()+2 {
			return
		}
		if full {
			evictLast(largest.tentative)
		}
		s.lastTurn++
		next.turn = s.lastTurn
		l := next.waiting[0]
		l.move(&next.tentative)
		close(l.granted)
	}
}
