package ldap

import (
	"context"
	"errors"
	"sync/atomic"
	"time"
)

const (
	maxPending = 16384 // lookups, running or waiting
	// retryTime is the least time for which a result is cached if a login has given up on it.
	retryTime = 5 * time.Second
)

// sharedLookup serves the concurrent logins with one name and password. It outlasts them, because
// interrupting it would cost a connection, and their retries can use its result.
type sharedLookup struct {
	done      chan struct{} // closed once user and err are set
	user      *User
	err       error
	abandoned atomic.Bool // a login has given up
}

func (l *sharedLookup) minCacheTime() time.Duration {
	if l.abandoned.Load() {
		return retryTime
	}
	return 0
}

// await starts or joins a lookup, and returns its result.
func (c *Client) await(ctx context.Context, a Attempt) (*User, error) {
	for {
		l, joined := c.share(a)
		if l == nil {
			return nil, errBusy
		}
		select {
		case <-l.done:
		case <-ctx.Done():
			l.abandoned.Store(true)
			if errors.Is(ctx.Err(), context.Canceled) {
				return nil, errors.New("the connection was closed before LDAP answered")
			}
			return nil, errTimeout
		}
		if joined && !a.Admit() {
			return nil, ErrNotAdmitted
		}
		if !joined || !errors.Is(l.err, ErrNotAdmitted) { // which concerns only the login that started it
			return l.user, l.err
		}
	}
}

// share returns the lookup for a login, or nil if there are too many.
func (c *Client) share(a Attempt) (l *sharedLookup, joined bool) {
	key := string(c.accepted.digest(a.Name, a.Password))
	c.mu.Lock()
	defer c.mu.Unlock()
	if l, joined = c.pending[key]; joined || len(c.pending) >= maxPending {
		return l, joined
	}
	l = &sharedLookup{done: make(chan struct{})}
	c.pending[key] = l
	c.background.Go(func() {
		defer close(l.done)
		if l.user, l.err = c.loginInTurn(a, l.minCacheTime); errors.Is(l.err, ErrRefused) && l.abandoned.Load() {
			a.Mismatch()
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.pending, key)
	})
	return l, false
}
