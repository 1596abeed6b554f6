package client

import (
	"context"
	"errors"
	"fmt"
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
	for round, logged := 1, false; ; round++ {
		probeWait, resuming := max(minProbeWait, time.Since(start)/probeWaitDivisor), c.hasDeliveriesToResume()
		leaderlessWait := probeWait
		if resuming && round%longProbeRounds != 0 {
			leaderlessWait = min(probeWait, resumeProbeWait)
		}
		l, failed := c.probeServers(ctx, probeWait, leaderlessWait)
		if l != nil {
			return l, nil
		}
		failed.keepRefusals(previous)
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
			if fastPeriod = electionWindow; resuming {
				pause = min(pause, resumeRetry)
			}
		}
		if time.Since(start) < fastPeriod {
			pause = min(pause, fastRetry)
		}
		pause += time.Duration(float64(pause) * c.o.jitter * (2*mathrand.Float64() - 1))
		select {
		case <-time.After(max(pause, minPause)):
		case <-ctx.Done():
			return nil, c.noLeaderError(ctx)
		}
		wait = min(2*wait, c.o.backoffMax)
	}
}

// finalError returns the error that ends the search for the leader, or nil to continue it.
func (c *Connection) finalError(failed failedProbes, last string) error {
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

// After a node replies that it is not the leader, the search for the leader waits at least
// minProbeWait for the other nodes. The wait is limited because a failed leader may never reply. It
// grows to 1/probeWaitDivisor of the time spent searching, so that a distant leader is eventually
// found.
const (
	minProbeWait     = 150 * time.Millisecond
	probeWaitDivisor = 4
)

// A new leader waits less than two seconds for a client's consumers and deliveries, however long
// the election took. Such a client therefore keeps its rounds short while the nodes know no leader, except
// for every longProbeRounds-th, which finds a distant leader.
const (
	resumeRetry     = 250 * time.Millisecond
	resumeProbeWait = time.Second
	longProbeRounds = 8
)

// probeServers dials all known servers concurrently, and any leader they redirect to, and returns a
// network connection to the leader. It gives up when wait has passed since the first reply from a
// non-leader, or leaderlessWait if that node knows no leader.
func (c *Connection) probeServers(ctx context.Context, wait, leaderlessWait time.Duration) (*link, failedProbes) {
	c.mu.Lock()
	known, as := append([]string{c.leaderHint}, c.servers...), c.login
	c.mu.Unlock()
	hello, err := c.o.hello(ctx, as)
	if err != nil {
		return nil, failedProbes{{err: err}}
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type answer struct {
		addr string
		l    *link
		err  error
	}
	answers := make(chan answer)
	asked := map[string]bool{}
	ask := func(addr string) {
		if addr == "" || asked[addr] || len(asked) >= maxServers {
			return
		}
		asked[addr] = true
		go func() {
			l, err := open(ctx, &c.o, addr, hello)
			answers <- answer{addr, l, err}
		}()
	}
	for _, addr := range known {
		ask(addr)
	}
	var found *link
	var failed failedProbes
	var timeout <-chan time.Time
	for got := 0; got < len(asked); {
		select {
		case <-timeout:
			cancel()
			timeout = nil
		case a := <-answers:
			got++
			var f *notLeaderError
			switch {
			case a.l != nil && (found != nil || !c.accept(a.l)):
				a.l.conn.Close()
				a.err = fmt.Errorf("%s belongs to another cluster", a.addr)
			case a.l != nil:
				found = a.l
				cancel()
			case found == nil && errors.As(a.err, &f):
				c.recordRedirect(f)
				ask(f.leader)
				if timeout == nil && f.leader == "" {
					timeout = time.After(leaderlessWait)
				} else if timeout == nil {
					timeout = time.After(wait)
				}
			}
			if a.err != nil {
				failed = append(failed, failedProbe{a.addr, a.err, ctx.Err() != nil})
			}
		}
	}
	return found, failed
}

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
