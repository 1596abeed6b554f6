package fairshare

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"
)

const (
	// MaxReserve bounds the reserve of a resource, which is otherwise 1/reserveShare of it.
	MaxReserve   = 1024
	reserveShare = 8
	// ReportAfter is how long a request waits before that is a problem.
	ReportAfter = time.Second
	// refusalMemory is how long a refusal remains a problem.
	refusalMemory = time.Minute
)

// admits reports whether an owner may take another unit. It may use the reserve only while it holds
// less than is free, so it always leaves some for an owner that holds nothing.
func admits(free, reserve, held int) bool { return free > reserve || held < free }

// Fits reports whether an owner may take n more units of a resource, of which it holds some. It may use
// the last eighth only while it holds no more than then remains.
func Fits(n, held, used, limit uint64) bool {
	return used+n <= limit && limit-used-n >= min(limit/reserveShare, held)
}

// Tenant is the owner of a connection: its vhost or, while it has none, its user.
type Tenant struct{ vhost, user string }

// TenantOf returns the Tenant of a user's connection. vhost may be "".
func TenantOf(vhost, user string) Tenant {
	if vhost != "" {
		return Tenant{vhost: vhost}
	}
	return Tenant{user: user}
}

func (t Tenant) String() string {
	if t.vhost != "" {
		return fmt.Sprintf("vhost %.64q", t.vhost)
	}
	return fmt.Sprintf("user %.64q", t.user)
}

// Counter divides a resource that is refused rather than waited for. Safe for concurrent use.
type Counter struct {
	resource string

	mu      sync.Mutex
	limit   int
	used    int
	held    map[Tenant]int
	refused time.Time
}

// NewCounter returns a Counter for limit units of a resource, whose name is a plural.
func NewCounter(resource string, limit int) *Counter {
	return &Counter{resource: resource, limit: limit, held: map[Tenant]int{}}
}

// SetLimit replaces the limit. Units beyond it stay charged.
func (c *Counter) SetLimit(limit int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.limit = limit
}

// Take charges one unit to t, or returns an error that names no other tenant.
func (c *Counter) Take(t Tenant) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !admits(c.limit-c.used, min(c.limit/reserveShare, MaxReserve), c.held[t]) {
		c.refused = time.Now()
		return fmt.Errorf("%v holds %d of the %d %s, and the rest is in use or reserved for others",
			t, c.held[t], c.limit, c.resource)
	}
	c.add(t, 1)
	return nil
}

// Add charges n units to t regardless of the limit, or releases them if n is negative.
func (c *Counter) Add(t Tenant, n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.add(t, n)
}

func (c *Counter) add(t Tenant, n int) {
	c.used += n
	c.held[t] += n
	if c.held[t] == 0 {
		delete(c.held, t)
	}
}

// RecordRefusal makes Shortages report a refusal that the caller has decided.
func (c *Counter) RecordRefusal() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.refused = time.Now()
}

// Shortages describes the recent refusals in at most one sentence.
func (c *Counter) Shortages() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(c.refused) >= refusalMemory {
		return nil
	}
	text := c.resource + " were refused in the last minute"
	if len(c.held) > 0 {
		t := slices.MaxFunc(slices.Collect(maps.Keys(c.held)), func(a, b Tenant) int {
			return cmp.Or(c.held[a]-c.held[b], cmp.Compare(b.vhost, a.vhost), cmp.Compare(b.user, a.user))
		})
		text += fmt.Sprintf("; %v holds %d of %d", t, c.held[t], c.limit)
	}
	return []string{text}
}
