package oauth

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/warrenmq/warren/cluster/ratelog"
)

const (
	fetchTimeout  = 4 * time.Second  // for discovery and the keys together
	fetchInterval = 2 * time.Second  // minimum from the end of one fetch to the start of the next
	maxKeyAge     = 5 * time.Minute  // older keys are fetched again before they are used
	retryInterval = 30 * time.Second // between attempts to replace old keys while the issuer is down

	refreshInterval = maxKeyAge - time.Minute // between fetches in the background
)

// published is what one fetch learns from the issuer.
type published struct {
	Issuer string            `json:"issuer"` // from the discovery document; "" without one
	Keys   []jose.JSONWebKey `json:"keys"`
}

// keySet is the immutable result of one fetch.
type keySet struct {
	published
	attempt uint64 // number of the fetch, from 1; 0 if it preceded this process
	fetched time.Time
}

// keyCache holds the issuer's keys and decides when to fetch them. At most one fetch runs at a
// time, on the goroutine of a caller that needs it.
type keyCache struct {
	fetch    func(context.Context) (published, error)
	saved    *savedKeys // may be nil; used only by the running fetch
	log      *slog.Logger
	warnings ratelog.Limiter

	mu       sync.Mutex    // guards the fields below
	set      *keySet       // nil until a fetch succeeds
	attempts uint64        // fetches started
	running  chan struct{} // closed when the running fetch ends; nil if none is running
	ended    time.Time     // end of the last fetch
	failed   bool          // the last fetch failed
	problem  error         // why the last fetch gave no keys
}

// restore loads the saved keys. They count as old, and so are used only after a fetch has failed.
func (c *keyCache) restore(saved *savedKeys) {
	c.saved = saved
	if p, err := saved.load(); err != nil {
		c.log.Warn("cannot read the saved OAuth signing keys", "file", savedKeysName, "error", err)
	} else if p != nil {
		c.set = &keySet{published: *p}
	}
}

func (c *keyCache) lastProblem() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.problem
}

func (c *keyCache) refreshIfIdle(ctx context.Context) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.running != nil {
		return
	}
	ended := c.ended
	c.refresh(ctx)
	if c.set == nil {
		c.ended = ended // the issuer may have been starting too, so the next login tries again
	}
}

// current returns keys that are younger than maxKeyAge or, while the issuer is down, the last keys
// fetched. It also returns the number of fetches that had started before the call.
func (c *keyCache) current(ctx context.Context) (_ *keySet, before uint64, _ error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	before = c.attempts
	for {
		sinceFetch := time.Since(c.ended)
		switch {
		case c.set == nil && c.failed && sinceFetch < fetchInterval:
			return nil, before, ErrUnavailable
		case c.set != nil && time.Since(c.set.fetched) < maxKeyAge:
			return c.set, before, nil
		case c.set != nil && c.failed && (sinceFetch < retryInterval || c.running != nil && sinceFetch < maxKeyAge):
			// The issuer failed recently, so only the caller that retries waits for it.
			return c.set, before, nil
		}
		if err := c.advance(ctx); err != nil {
			return nil, before, err
		}
	}
}

// after returns the keys from a fetch with a number above the given one. A key that is missing from
// them was not published when that number was current.
func (c *keyCache) after(ctx context.Context, attempt uint64) (*keySet, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for {
		switch {
		case c.set != nil && c.set.attempt > attempt:
			return c.set, nil
		case c.failed && time.Since(c.ended) < fetchInterval:
			return nil, ErrUnavailable
		}
		if err := c.advance(ctx); err != nil {
			return nil, err
		}
	}
}

// advance waits for the running fetch, waits until a fetch is allowed, or fetches. The caller holds
// c.mu, which advance releases meanwhile. It returns ErrUnavailable if ctx ends.
func (c *keyCache) advance(ctx context.Context) error {
	if ctx.Err() != nil {
		return ErrUnavailable
	}
	running := c.running
	var allowed <-chan time.Time
	if running == nil {
		wait := time.Until(c.ended.Add(fetchInterval))
		if wait <= 0 {
			// The fetch ignores cancellation. Otherwise a client could abort every fetch by
			// disconnecting, and so keep a withdrawn key in use.
			c.refresh(context.WithoutCancel(ctx))
			return nil
		}
		allowed = time.After(wait)
	}
	c.mu.Unlock()
	defer c.mu.Lock()
	select {
	case <-running:
	case <-allowed:
	case <-ctx.Done():
		return ErrUnavailable
	}
	return nil
}

// refresh fetches the keys. The caller holds c.mu, which refresh releases meanwhile.
func (c *keyCache) refresh(ctx context.Context) {
	c.attempts++
	c.running = make(chan struct{})
	announce := c.problem != nil || c.attempts == 1
	c.mu.Unlock()

	limited, cancel := context.WithTimeout(ctx, fetchTimeout)
	p, err := c.fetch(limited)
	cancel()
	var problem error
	switch {
	case err != nil:
		problem = errors.New(abbreviate(err.Error()))
		if ctx.Err() == nil {
			c.warnings.Warn(c.log, "cannot fetch the OAuth signing keys", "error", problem)
		}
	case len(p.Keys) == 0:
		problem = errors.New("the OAuth issuer publishes no usable signing key")
		c.warnings.Warn(c.log, problem.Error(), "accepted", acceptedKeys)
	case announce:
		c.log.Info("loaded the OAuth signing keys", "keys", len(p.Keys))
	}
	if err == nil && c.saved != nil {
		if err := c.saved.save(p); err != nil {
			c.warnings.Warn(c.log, "cannot save the OAuth signing keys; a restart will need the issuer", "error", err)
		}
	}

	c.mu.Lock()
	c.ended, c.failed, c.problem = time.Now(), err != nil, problem
	if err == nil {
		c.set = &keySet{published: p, attempt: c.attempts, fetched: c.ended}
	}
	close(c.running)
	c.running = nil
}

// abbreviate shortens text from a token or the issuer.
func abbreviate(text string) string {
	const limit = 500
	if len(text) > limit {
		return text[:limit] + "..."
	}
	return text
}
