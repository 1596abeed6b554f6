package resolve

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"
)

const (
	// answerWait is how long a lookup may delay a caller when the name has remembered addresses.
	answerWait = 20 * time.Millisecond
	// warnAfter is how long a lookup may stay unanswered before the name counts as failing.
	warnAfter = 2 * time.Second
	// lookupTimeout leaves the system's resolver time to try a second and a third server.
	lookupTimeout = 15 * time.Second
	// maxNames bounds the cache. At the limit, the least recently used name is forgotten.
	maxNames = 1024
	// maxAddresses bounds the addresses that are kept of one answer.
	maxAddresses = 64
)

var errNoAnswer = errors.New("DNS does not answer")

// LookupFunc returns the addresses of a host. It must return when ctx ends.
type LookupFunc func(ctx context.Context, host string) ([]netip.Addr, error)

// Options configures New.
type Options struct {
	Lookup LookupFunc // nil uses the system's resolver
	Logger *slog.Logger
	// Spawn runs a function on a goroutine that the owner waits for. It returns false if the owner
	// is already closed.
	Spawn func(func()) bool
}

// Cache resolves host names. It is safe for concurrent use.
type Cache struct {
	ctx context.Context
	opt Options

	mu    sync.Mutex // guards names and its entries
	names map[string]*entry
}

// entry is what is known about one name.
type entry struct {
	addresses []netip.Addr // the last answer; replaced, never modified
	connected netip.Addr   // the address that last accepted a connection
	err       error        // why the name does not resolve; nil if the last lookup succeeded
	used      time.Time

	began time.Time     // start of the lookup in flight
	done  chan struct{} // closed when the lookup in flight ends; nil if there is none
}

// New returns an empty cache. Its lookups end with ctx.
func New(ctx context.Context, opt Options) *Cache {
	if opt.Lookup == nil {
		opt.Lookup = func(ctx context.Context, host string) ([]netip.Addr, error) {
			return net.DefaultResolver.LookupNetIP(ctx, "ip", host)
		}
	}
	return &Cache{ctx: ctx, opt: opt, names: map[string]*entry{}}
}

// Lookup returns at least one address of a host, which may itself be an IP address. If DNS fails or
// is slow, it returns the remembered addresses. It waits for ctx only if there are none.
func (c *Cache) Lookup(ctx context.Context, host string) ([]netip.Addr, error) {
	if ip, err := netip.ParseAddr(host); err == nil {
		return []netip.Addr{ip.Unmap()}, nil
	}
	e, done, limit := c.refresh(host)
	select {
	case <-done:
	case <-limit:
	case <-ctx.Done():
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case len(e.addresses) > 0:
		return e.candidates(), nil
	case e.err != nil:
		return nil, e.err
	}
	return nil, fmt.Errorf("lookup %s: %w", host, errNoAnswer)
}

// candidates returns the addresses in the order in which to dial them.
func (e *entry) candidates() []netip.Addr {
	out := slices.Clone(e.addresses)
	switch i := slices.Index(out, e.connected); {
	case i >= 0:
		out[0], out[i] = out[i], out[0]
	case e.err != nil && e.connected.IsValid():
		out = append(out, e.connected)
	}
	return out
}

// refresh starts a lookup of host unless one is in flight. The caller should wait for done or limit.
func (c *Cache) refresh(host string) (e *entry, done <-chan struct{}, limit <-chan time.Time) {
	c.mu.Lock()
	e = c.entryLocked(host)
	start := e.done == nil
	if start {
		e.began, e.done = time.Now(), make(chan struct{})
	}
	done = e.done
	if len(e.addresses) > 0 {
		limit = time.After(time.Until(e.began.Add(answerWait)))
	}
	c.mu.Unlock()
	if start && !c.opt.Spawn(func() { c.resolve(host, e) }) {
		c.finish(host, e, nil, net.ErrClosed)
	}
	return e, done, limit
}

func (c *Cache) entryLocked(host string) *entry {
	e := c.names[host]
	if e == nil {
		if len(c.names) >= maxNames {
			c.evictLocked()
		}
		e = new(entry)
		c.names[host] = e
	}
	e.used = time.Now()
	return e
}

func (c *Cache) evictLocked() {
	var oldest string
	for host, e := range c.names {
		if other := c.names[oldest]; other == nil || e.used.Before(other.used) {
			oldest = host
		}
	}
	delete(c.names, oldest)
}

// resolve runs one lookup and records its result.
func (c *Cache) resolve(host string, e *entry) {
	ctx, cancel := context.WithTimeout(c.ctx, lookupTimeout)
	defer cancel()
	warned := make(chan struct{})
	slow := time.AfterFunc(warnAfter, func() {
		defer close(warned)
		c.fail(host, e, fmt.Errorf("lookup %s: %w", host, errNoAnswer))
	})
	answer, err := c.opt.Lookup(ctx, host)
	if !slow.Stop() {
		<-warned
	}
	if err == nil && len(answer) == 0 {
		err = fmt.Errorf("lookup %s: the name has no address", host)
	}
	c.finish(host, e, answer, err)
}

// finish ends the lookup in flight.
func (c *Cache) finish(host string, e *entry, answer []netip.Addr, err error) {
	if err != nil {
		c.fail(host, e, err)
	} else {
		c.succeed(host, e, answer)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	close(e.done)
	e.done = nil
}

// fail records that a name does not resolve, and warns once until it resolves again. Callers report
// names that have never resolved.
func (c *Cache) fail(host string, e *entry, err error) {
	c.mu.Lock()
	first, remembered := e.err == nil, e.addresses
	e.err = err
	c.mu.Unlock()
	if first && len(remembered) > 0 && c.ctx.Err() == nil {
		c.opt.Logger.Warn("cannot resolve a node's name; using its last known address",
			"name", host, "addresses", remembered, "error", err)
	}
}

func (c *Cache) succeed(host string, e *entry, answer []netip.Addr) {
	var addresses []netip.Addr
	for _, ip := range answer[:min(len(answer), maxAddresses)] {
		addresses = append(addresses, ip.Unmap())
	}
	c.mu.Lock()
	// A server that is always slow would otherwise cause two log lines for every lookup.
	prompt := time.Since(e.began) < warnAfter
	recovered := prompt && e.err != nil && len(e.addresses) > 0
	if e.addresses = addresses; prompt {
		e.err = nil
	} else if !slices.Contains(addresses, e.connected) {
		e.connected = netip.Addr{}
	}
	c.mu.Unlock()
	if recovered {
		c.opt.Logger.Info("a node's name resolves again", "name", host, "addresses", addresses)
	}
}

// recordConnection notes that an address of host has accepted a connection.
func (c *Cache) recordConnection(host string, ip netip.Addr) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.entryLocked(host).connected = ip
}

// resolvedOnlyTo reports whether the last answer for host was ip alone.
func (c *Cache) resolvedOnlyTo(host string, ip netip.Addr) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.names[host]
	return e != nil && len(e.addresses) == 1 && e.addresses[0] == ip
}
