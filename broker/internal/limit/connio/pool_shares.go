package connio

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/internal/limit/fairshare"
)

const (
	// A size class may exceed its capacity by 1/reserveShare, up to maxReserve bytes, for the vhosts
	// that hold no more than that.
	reserveShare = 4
	maxReserve   = 32 << 20
	// unfairTurn is how long a connection may delay a vhost that would hold less than its own does.
	unfairTurn = 10 * time.Second
	// maxTurn is how long it may delay one with a larger message. It is longer, because two clients
	// that both need more time displace each other.
	maxTurn = time.Minute
)

// Owner is a connection that memory is charged to. Its fields must not change once it is in use.
type Owner struct {
	Vhost string
	Evict func(reason string) // ends the connection without blocking; nil if it must not be ended
	// MQTT marks a client that asks for memory only for its deliveries at QoS 0. Those wait outside the
	// line while they would leave less than 1/reserveShare of a size class to the vhost's other clients.
	MQTT bool
}

// holding is what an Owner holds of a size class.
type holding struct {
	bytes   int64
	since   time.Time
	evicted bool
}

// byVhost returns the bytes that the connections of each vhost hold.
func (c *sizeClass) byVhost() map[string]int64 {
	held := map[string]int64{}
	for o, h := range c.owners {
		held[o.Vhost] += h.bytes
	}
	return held
}

// place returns the position of a waiter's ticket or, if it has none, the position at which vhosts
// alternate. rank counts the tickets of its vhost before that.
func (c *sizeClass) place(waiter uint64, vhost string) (at, rank int, found bool) {
	for i, t := range c.tickets {
		if t.waiter == waiter {
			return i, rank, true
		}
		if t.vhost == vhost {
			at, rank = i+1, rank+1
		}
	}
	for seen := map[string]bool{}; at < len(c.tickets) && !seen[c.tickets[at].vhost]; at++ {
		seen[c.tickets[at].vhost] = true
	}
	return at, rank, false
}

// park reports whether a waiter for QoS 0 must stay out of the line, because the MQTT clients of its vhost
// hold or await their share. It then keeps its place among the parked waiters.
func (c *sizeClass) park(t ticket, capacity int64) bool {
	at := slices.IndexFunc(c.parked, func(other ticket) bool { return other.waiter == t.waiter })
	if at < 0 {
		at = len(c.parked)
	} else {
		c.parked = slices.Delete(c.parked, at, at+1)
	}
	ahead, rank := int64(0), 0
	for o, h := range c.owners {
		if o.MQTT && o.Vhost == t.vhost {
			ahead += h.bytes
		}
	}
	for _, list := range [...][]ticket{c.tickets, c.parked[:at]} {
		for i := range list {
			if list[i].qos0 && list[i].vhost == t.vhost {
				ahead, rank = ahead+list[i].bytes, rank+1
			}
		}
	}
	if fits(ahead, t.bytes, capacity-capacity/reserveShare) {
		return false
	}
	if rank < maxTickets {
		c.parked = slices.Insert(c.parked, at, t)
	}
	return true
}

func reserveOf(capacity int64) int64 { return min(capacity/reserveShare, maxReserve) }

// passHolders returns the position for a vhost's first waiter. If that vhost holds nothing, it passes
// the waiters of vhosts that hold more than the reserve, because those are having their turn.
func (c *sizeClass) passHolders(vhost string, at int, capacity int64) int {
	held := c.byVhost()
	for at > 0 && held[vhost] == 0 && held[c.tickets[at-1].vhost] > reserveOf(capacity) {
		at--
	}
	return at
}

// fitsReserve reports whether a vhost's first waiter, at the given position, fits with the help of the
// reserve. A small body may overtake the line, and the first in line may in turn disregard what is in
// the reserve, so that it cannot starve. resident is the class's memory including the backlog.
func (c *sizeClass) fitsReserve(t ticket, at int, resident, capacity int64) bool {
	reserve, held, first := reserveOf(capacity), c.byVhost(), t.vhost
	if at > 0 {
		first = c.tickets[0].vhost
	}
	small, shared := resident, t.overtaken // small: what other vhosts have in the reserve
	for vhost, bytes := range held {
		if bytes > reserve || vhost == first || vhost == t.vhost {
			small -= bytes
		} else {
			shared = true
		}
	}
	if at == 0 && shared && small <= reserve && fits(resident-small, t.bytes, capacity) {
		return true
	}
	return small+held[t.vhost]+t.bytes <= reserve && resident+t.bytes <= capacity+reserve
}

// RestartTurns forgets how long the owners have held their memory, because they could not progress.
func (p *Pool) RestartTurns() {
	p.eachClass(func(c *sizeClass, _ int64) {
		for _, h := range c.owners {
			h.since = time.Now()
		}
	})
}

// EvictSlow ends the connections that have delayed another vhost for too long. Call it periodically,
// without locks.
func (p *Pool) EvictSlow(reason string) {
	var victims []*Owner
	p.eachClass(func(c *sizeClass, capacity int64) { victims = append(victims, c.overdue(capacity)...) })
	for _, o := range victims {
		o.Evict(reason)
	}
}

// overdue marks and returns the owners that must give way to the first waiter of another vhost, oldest
// first and no more than necessary. None gives way to a body that waits only for the backlog.
func (c *sizeClass) overdue(capacity int64) (victims []*Owner) {
	held, ahead, seen := c.byVhost(), c.used, map[string]bool{}
	discount := func(o *Owner) {
		held[o.Vhost] -= c.owners[o].bytes
		ahead -= c.owners[o].bytes
	}
	owners := slices.SortedFunc(maps.Keys(c.owners), func(a, b *Owner) int { return c.owners[a].since.Compare(c.owners[b].since) })
	for _, o := range owners {
		if c.owners[o].evicted {
			discount(o)
		}
	}
	for _, t := range c.tickets {
		for _, o := range owners {
			if seen[t.vhost] || fits(ahead, t.bytes, capacity) {
				break
			}
			h, excess := c.owners[o], held[o.Vhost]-held[t.vhost]
			delay := min(time.Since(h.since), time.Since(t.since))
			if o.Evict != nil && !h.evicted && (delay >= unfairTurn && excess > t.bytes || delay >= maxTurn && excess > 0) {
				h.evicted, victims = true, append(victims, o)
				discount(o)
			}
		}
		seen[t.vhost], ahead = true, ahead+t.bytes
	}
	return victims
}

// Shortages describes the waiters in one sentence for each size class. what names them, in the plural.
func (p *Pool) Shortages(what string) (list []string) {
	p.eachClass(func(c *sizeClass, capacity int64) {
		late := slices.DeleteFunc(slices.Clone(c.tickets), func(t ticket) bool { return time.Since(t.since) < fairshare.ReportAfter })
		if len(late) == 0 {
			return
		}
		waiter, cause := late[0], "earlier messages are being read or written"
		if held := c.byVhost(); len(held) > 0 {
			top := slices.MaxFunc(slices.Sorted(maps.Keys(held)), func(a, b string) int { return cmp.Compare(held[a], held[b]) })
			waiter = late[max(slices.IndexFunc(late, func(t ticket) bool { return t.vhost != top }), 0)]
			cause = fmt.Sprintf("vhost %.64q holds %d of %d MiB", top, held[top]>>20, capacity>>20)
		}
		list = append(list, fmt.Sprintf("%s wait for memory in vhost %.64q; %s", what, waiter.vhost, cause))
	})
	return list
}

// eachClass calls f for both size classes with mu held, after dropping their expired tickets.
func (p *Pool) eachClass(f func(c *sizeClass, capacity int64)) {
	if p == nil {
		return
	}
	capacity := p.capacity()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.huge.expire()
	p.medium.expire()
	f(&p.huge, capacity)
	f(&p.medium, capacity/mediumShare)
}
