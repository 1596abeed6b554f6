package fairshare

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"
)

const (
	// HoldTimeout is how long a slot is safe from callers of Wait.
	HoldTimeout = 5 * time.Second
	// checkInterval is how often a caller of Wait looks for a slot to evict.
	checkInterval = 250 * time.Millisecond
	// unknownShare lets unknown owners keep 1/unknownShare of the slots. Otherwise new clients would
	// evict each other before they could log in.
	unknownShare = 8
)

// Owner identifies a client. Slots are divided among hosts first, and then among the users of a
// host. Host may also name a vhost. The zero Owner is unknown.
type Owner struct{ Host, User string }

// Slots is a fixed number of slots. Safe for concurrent use.
type Slots struct {
	limit, reserve int

	mu      sync.Mutex // also guards every Slot
	held    []*Slot    // oldest first
	waiting []*Slot    // oldest first
	hosts   map[string]int
	owners  map[Owner]int
}

// Slot is a claim on one of Slots. The methods of a nil Slot do nothing.
type Slot struct {
	slots   *Slots
	evict   func()
	granted chan struct{} // closed when a waiting Slot becomes held

	owner     Owner
	protected bool
	evicted   bool
	asked     time.Time // when Wait was called
	since     time.Time // when it became held
	transfers int       // calls of Transfer in progress
	blocked   time.Time // when the latest of them began
}

// New returns limit free slots.
func New(limit int) *Slots {
	return &Slots{limit: limit, hosts: map[string]int{}, owners: map[Owner]int{}}
}

// NewReserving is like New, but Wait keeps an eighth of the slots, and at least one, for owners that
// hold few. The users of one host together get only half of those.
func NewReserving(limit int) *Slots {
	s := New(limit)
	s.reserve = max(limit/reserveShare, 1)
	return s
}

// Shortages describes the callers of Wait in at most one sentence. requests names them, and host is
// the meaning of Owner.Host.
func (s *Slots) Shortages(requests, host string) []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.waiting) == 0 || len(s.held) == 0 || time.Since(s.waiting[0].asked) < ReportAfter {
		return nil
	}
	o := slices.MaxFunc(s.held, s.compareOwners).owner
	holder := fmt.Sprintf("user %.64q", o.User)
	if o.Host != "" {
		holder += fmt.Sprintf(" of %s %.64q", host, o.Host)
	}
	return []string{fmt.Sprintf("%s wait for a slot; %s holds %d of %d", requests, holder, s.owners[o], s.limit)}
}

// Take returns a slot at once. If none is free, it evicts the oldest one of an unknown owner, or else
// of the owner that holds the most. evict must make the holder's I/O fail, and must not call Slots.
func (s *Slots) Take(owner Owner, evict func()) *Slot {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.held) >= s.limit {
		s.evictOne(s.held)
	}
	slot := &Slot{slots: s, owner: owner, evict: evict}
	s.hold(slot)
	return slot
}

// Wait is like Take, but waits for a free slot, which goes to the waiting owner that holds the fewest.
// It evicts only a slot that is in Transfer, and only if that call has lasted HoldTimeout, or if the
// slot is that old and its owner holds at least two more. It returns nil if ctx ends first.
func (s *Slots) Wait(ctx context.Context, owner Owner, evict func()) *Slot {
	slot := &Slot{slots: s, owner: owner, evict: evict, granted: make(chan struct{}), asked: time.Now()}
	s.mu.Lock()
	s.waiting = append(s.waiting, slot)
	s.grant()
	s.mu.Unlock()
	for {
		select {
		case <-slot.granted:
			return slot
		case <-ctx.Done():
			slot.Release()
			return nil
		case <-time.After(checkInterval):
			s.reclaim(slot)
		}
	}
}

// reclaim evicts a slot for a waiter, if the rules of Wait allow it.
func (s *Slots) reclaim(waiter *Slot) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !waiter.since.IsZero() {
		return
	}
	candidates := slices.DeleteFunc(slices.Clone(s.held), func(h *Slot) bool {
		stalled := time.Since(h.blocked) >= HoldTimeout
		unfair := time.Since(h.since) >= HoldTimeout && s.excess(h.owner, waiter.owner) >= 2
		return h.protected || h.transfers == 0 || !stalled && !unfair
	})
	if len(candidates) > 0 {
		s.evictOne(candidates)
		s.grant()
	}
}

// excess returns how many more slots a holds than b.
func (s *Slots) excess(a, b Owner) int {
	if a.Host != b.Host {
		return s.hosts[a.Host] - s.hosts[b.Host]
	}
	return s.owners[a] - s.owners[b]
}

func (s *Slots) compareOwners(a, b *Slot) int { return s.excess(a.owner, b.owner) }

func (s *Slots) evictOne(candidates []*Slot) {
	rank := func(h *Slot) int {
		switch {
		case h.protected:
			return 0
		case h.owner != Owner{}:
			return 2
		case s.owners[Owner{}] > s.limit/unknownShare:
			return 3
		}
		return 1
	}
	victim := slices.MaxFunc(candidates, func(a, b *Slot) int {
		return cmp.Or(rank(a)-rank(b), s.compareOwners(a, b))
	})
	s.remove(victim)
	victim.evicted = true
	victim.evict()
}

// grant passes the free slots to waiters.
func (s *Slots) grant() {
	for len(s.held) < s.limit && len(s.waiting) > 0 {
		var next *Slot
		for _, w := range s.waiting {
			if s.admits(w.owner) && (next == nil || s.compareOwners(w, next) < 0) {
				next = w
			}
		}
		if next == nil {
			return
		}
		s.remove(next)
		s.hold(next)
		close(next.granted)
	}
}

func (s *Slots) admits(o Owner) bool {
	free := s.limit - len(s.held)
	return admits(free, s.reserve, s.owners[o]) && admits(free, s.reserve/2, s.hosts[o.Host])
}

func (s *Slots) hold(slot *Slot) {
	s.held, slot.since = append(s.held, slot), time.Now()
	s.count(slot.owner, 1)
}

// remove forgets a slot, and reports whether it was held.
func (s *Slots) remove(slot *Slot) bool {
	s.waiting = slices.DeleteFunc(s.waiting, func(other *Slot) bool { return other == slot })
	i := slices.Index(s.held, slot)
	if i >= 0 {
		s.held = slices.Delete(s.held, i, i+1)
		s.count(slot.owner, -1)
	}
	return i >= 0
}

func (s *Slots) count(o Owner, change int) {
	s.hosts[o.Host] += change
	s.owners[o] += change
	if s.hosts[o.Host] == 0 {
		delete(s.hosts, o.Host)
	}
	if s.owners[o] == 0 {
		delete(s.owners, o)
	}
}

func (slot *Slot) update(change func(*Slots)) {
	if slot != nil {
		slot.slots.mu.Lock()
		defer slot.slots.mu.Unlock()
		change(slot.slots)
	}
}

// Release frees the slot, unless it was evicted or released before.
func (slot *Slot) Release() {
	slot.update(func(s *Slots) {
		s.remove(slot)
		s.grant()
	})
}

// Assign makes the slot the newest one of an owner, and ends its protection.
func (slot *Slot) Assign(owner Owner) {
	slot.update(func(s *Slots) {
		if s.remove(slot) {
			slot.owner, slot.protected = owner, false
			s.hold(slot)
		}
	})
}

// Protect makes Take evict the slot last, and Wait never.
func (slot *Slot) Protect() { slot.update(func(*Slots) { slot.protected = true }) }
