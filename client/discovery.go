package client

import (
	"context"
	"errors"
	mathrand "math/rand/v2"
	"slices"
	"time"
)

// findLeader probes the known servers, with backoff, until it reaches the leader or ctx ends.
// last is the address of the previous network connection, or "" during Dial. It gives up early on
// the errors that failedProbes considers final.
func (c *Connection) findLeader(ctx context.Context, last string) (*link, error) {
	start, wait := time.Now(), c.o.backoffMin
	var previous failedProbes
	var grace tokenGrace
	search := c.newSearch(ctx, last)
	defer search.close()
	for logged := false; ; {
		l, failed := search.round()
		if l != nil {
			return l, nil
		}
		failed.keepRefusals(previous)
		failed.keepDialErrors(previous)
		previous = failed
		final := c.finalError(failed, last)
		var minPause time.Duration
		if c.o.login.token != nil && last != "" {
			minPause, final = grace.review(failed, final)
		}
		if final != nil {
			return nil, final
		}
		err := failed.cause()
		if !logged && (has[*Error](err) || has[*mismatchError](err) || errors.Is(err, errNoToken)) {
			c.o.log.Warn("cannot connect; retrying", "error", err)
			logged = true
		}
		c.mu.Lock()
		if c.lastErr == nil || ctx.Err() == nil { // an interrupted round says little about the cause
			c.lastErr = err
		}
		c.mu.Unlock()
		pause, fastPeriod := wait, time.Second
		if _, responding := failed.followers(); responding {
			if fastPeriod = electionWindow; c.hasDeliveriesToResume() {
				pause = min(pause, resumeRetry)
			}
		}
		if time.Since(start) < fastPeriod {
			pause = min(pause, fastRetry)
		}
		pause += time.Duration(float64(pause) * c.o.jitter * (2*mathrand.Float64() - 1))
		if l := search.pause(max(pause, minPause)); l != nil {
			return l, nil
		}
		if ctx.Err() != nil {
			return nil, c.noLeaderError(ctx)
		}
		wait = min(2*wait, c.o.backoffMax)
	}
}

// finalError returns the error that ends the search for the leader, or nil to continue it.
func (c *Connection) finalError(failed failedProbes, last string) error {
	if _, responding := failed.followers(); responding && c.o.login.isAnonymous() && failed.refusesLogin() {
		return nil // only the node on this host admits the client, and relays it once it knows the leader
	}
	if last == "" {
		return failed.endsDial()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return failed.endsConnection(c.members, last)
}

// While nodes respond but none leads, retries are at most fastRetry apart for the first
// electionWindow, so that a long backoff does not delay reconnecting after an election.
const (
	electionWindow = 10 * time.Second
	fastRetry      = 100 * time.Millisecond
)

// resumeRetry replaces fastRetry afterwards for a client with consumers or deliveries, because a new
// leader waits for those for less than two seconds, however long the election took.
const resumeRetry = 250 * time.Millisecond

// accept records the cluster ID and members from a leader's hello response. It returns false if the
// leader belongs to a different cluster than the one that the client first connected to.
func (c *Connection) accept(l *link) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.cluster != "" && l.hello.ClusterID != "" && c.cluster != l.hello.ClusterID {
		return false
	}
	if l.hello.ClusterID != "" {
		c.cluster = l.hello.ClusterID
	}
	c.recordMembers(l.hello.Members)
	c.leaderHint = ""
	return true
}

func (c *Connection) recordRedirect(f *notLeaderError) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.leaderHint = f.leader
	if f.leader == "" {
		c.noteLeaderless()
	}
	c.rememberServers(f.members)
}

// recordMembers records the member list that the leader reported. An empty list means no change.
func (c *Connection) recordMembers(members []string) {
	if len(members) > 0 {
		c.members = members
	}
	c.rememberServers(members)
}

// rememberServers records the members' current addresses. When the list is full, it evicts the
// least recently reported address that was not passed to Dial.
func (c *Connection) rememberServers(members []string) {
	for _, m := range members {
		at := slices.Index(c.servers, m)
		if m == "" || at >= 0 && at < c.numConfigured || c.numConfigured >= maxServers {
			continue
		}
		if at < 0 && len(c.servers) >= maxServers {
			at = c.numConfigured
		}
		if at >= 0 {
			c.servers = slices.Delete(c.servers, at, at+1)
		}
		c.servers = append(c.servers, m)
	}
}
