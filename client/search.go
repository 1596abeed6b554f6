package client

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/warrenmq/warren/protocol/native"
)

// minProbeWait is how long a round waits for the other nodes after one has replied that it is not
// the leader. The wait is limited because a failed leader may never reply.
const minProbeWait = 150 * time.Millisecond

// Limits of a reconnection's probe. A new leader is busy with all its clients at once, and every attempt
// that is abandoned and repeated adds to that. A dial has less time, because TCP retries it ever more
// slowly.
const (
	rejoinTimeout     = 15 * time.Second
	rejoinDialTimeout = 8 * time.Second
)

// search is the state of one call of Connection.findLeader. It has at most one probe running for each
// address. A probe outlasts the round that started it, so that a slow or distant leader is found.
type search struct {
	conn   *Connection
	last   string          // as in findLeader
	o      options         // of the probes
	ctx    context.Context // of the probes
	cancel context.CancelFunc

	answers chan probeResult
	running map[string]bool // by address, or by relay.String
	relays  relays
	failed  failedProbes // the latest failure of each address since the last round
}

type probeResult struct {
	addr string // as in search.running
	link *link
	err  error
}

func (c *Connection) newSearch(ctx context.Context, last string) *search {
	s := &search{conn: c, last: last, answers: make(chan probeResult), running: map[string]bool{}, o: c.o}
	if last != "" {
		s.o.connectTimeout = rejoinTimeout
		s.o.dial = func(ctx context.Context, addr string) (net.Conn, error) {
			ctx, cancel := context.WithTimeout(ctx, rejoinDialTimeout)
			defer cancel()
			return c.o.dial(ctx, addr)
		}
	}
	s.o.dial = s.relays.watchDials(s.o.dial)
	s.ctx, s.cancel = context.WithCancel(ctx)
	return s
}

// close ends the running probes.
func (s *search) close() {
	s.cancel()
	for range s.running {
		if a := <-s.answers; a.link != nil {
			a.link.conn.Close()
		}
	}
}

// round probes all known servers concurrently, and any leader that they name. It returns a network
// connection to the leader, or else what each address has answered.
func (s *search) round() (*link, failedProbes) {
	c := s.conn
	c.mu.Lock()
	known, as := append([]string{c.leaderHint}, c.servers...), c.login
	c.mu.Unlock()
	hello, err := c.o.hello(s.ctx, as)
	if err != nil {
		return nil, failedProbes{{err: err}}
	}
	var timeout <-chan time.Time
	if s.last != "" {
		timeout = time.After(c.o.connectTimeout)
	}
	var secret []byte
	if s.last != "" {
		secret = c.session.secret
	}
	asked := map[string]bool{}
	probe := func(name, addr, unreachable string) {
		if addr == "" || asked[name] || s.running[name] || len(asked) >= 2*maxServers {
			return
		}
		asked[name], s.running[name] = true, true
		first := &native.ResumingHello{RelayHello: native.RelayHello{Hello: *hello, Unreachable: unreachable},
			Secret: c.session.secret}
		go func() {
			l, err := open(s.ctx, &s.o, addr, first, secret)
			s.answers <- probeResult{name, l, err}
		}()
	}
	ask := func(addr string) { probe(addr, addr, "") }
	var nextRelay <-chan time.Time
	askRelays := func() {
		var due []relay
		due, nextRelay = s.relays.due()
		for _, r := range due {
			probe(r.String(), r.follower, r.leader)
		}
	}
	for _, addr := range known {
		ask(addr)
	}
	for redirected := false; len(s.running) > 0; {
		select {
		case <-timeout:
			return nil, s.takeFailures()
		case <-nextRelay:
			askRelays()
		case a := <-s.answers:
			if l := s.receive(a); l != nil {
				return l, nil
			}
			if f, ok := errors.AsType[*notLeaderError](a.err); ok {
				ask(f.leader)
				askRelays()
				// While another leader is probably answering, the followers need not be asked again soon.
				answering := s.last != "" && f.leader != s.last && s.running[f.leader] && s.relays.isDialed(f.leader)
				if !redirected && !answering {
					redirected, timeout = true, time.After(minProbeWait)
				}
			}
		}
	}
	return nil, s.takeFailures()
}

// pause waits between two rounds. It returns early if a probe reaches the leader or the search ends.
func (s *search) pause(d time.Duration) *link {
	for timeout := time.After(d); ; {
		select {
		case a := <-s.answers:
			if l := s.receive(a); l != nil {
				return l
			}
		case <-timeout:
			return nil
		case <-s.ctx.Done():
			return nil
		}
	}
}

// receive records the result of a probe. It returns the network connection if that is to the leader.
func (s *search) receive(a probeResult) *link {
	delete(s.running, a.addr)
	if a.link != nil {
		if s.conn.accept(a.link) {
			return a.link
		}
		a.link.conn.Close()
		a.err = fmt.Errorf("%s belongs to another cluster", a.addr)
	}
	if f, ok := errors.AsType[*notLeaderError](a.err); ok {
		s.conn.recordRedirect(f)
		s.relays.noteRedirect(a.addr, f.leader)
	}
	s.failed = slices.DeleteFunc(s.failed, func(p failedProbe) bool { return p.addr == a.addr })
	s.failed = append(s.failed, failedProbe{a.addr, a.err, s.ctx.Err() != nil})
	return nil
}

// takeFailures ends a round. A silent address counts as failed.
func (s *search) takeFailures() (failed failedProbes) {
	failed, s.failed = s.failed, nil
	for addr := range s.running {
		if !slices.ContainsFunc(failed, func(p failedProbe) bool { return p.addr == addr }) {
			failed = append(failed, failedProbe{addr, fmt.Errorf("%s has not answered", addr), true})
		}
	}
	return failed
}
