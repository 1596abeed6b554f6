package client

import (
	"context"
	"maps"
	"net"
	"slices"
	"sync"
	"time"
)

// relayDelay is how long the client tries to dial a leader before it asks a follower to relay it. A
// dial that succeeds rules out a relay, however slowly the leader answers.
const relayDelay = 500 * time.Millisecond

// relay is a way to the leader through a follower. Both are addresses.
type relay struct{ follower, leader string }

func (r relay) String() string { return r.follower + " (relaying to " + r.leader + ")" }

// relays decides which relays a search asks for. Call watchDials first. Safe for concurrent use.
type relays struct {
	mu        sync.Mutex
	dialed    map[string]bool     // the addresses whose latest dial has succeeded
	redirects map[string]redirect // by the address of the follower
}

// redirect is a follower's latest answer.
type redirect struct {
	leader string
	since  time.Time // when the follower first gave it
}

type dialFunc = func(ctx context.Context, addr string) (net.Conn, error)

// watchDials returns a function like dial that records the outcomes.
func (r *relays) watchDials(dial dialFunc) dialFunc {
	r.dialed, r.redirects = map[string]bool{}, map[string]redirect{}
	return func(ctx context.Context, addr string) (net.Conn, error) {
		conn, err := dial(ctx, addr)
		r.mu.Lock()
		defer r.mu.Unlock()
		if err == nil {
			r.dialed[addr] = true
		} else {
			delete(r.dialed, addr)
		}
		return conn, err
	}
}

// isDialed reports whether the latest dial of an address has succeeded.
func (r *relays) isDialed(addr string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.dialed[addr]
}

// noteRedirect records the answer of a probe. It ignores those of relays.
func (r *relays) noteRedirect(follower, leader string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.dialed[follower] && r.redirects[follower].leader != leader {
		r.redirects[follower] = redirect{leader, time.Now()}
	}
}

// due returns the relays to ask for now. next fires when another one is due, and is nil if none will be.
func (r *relays) due() (due []relay, next <-chan time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	soonest := relayDelay + 1
	for _, follower := range slices.Sorted(maps.Keys(r.redirects)) {
		switch to := r.redirects[follower]; {
		case to.leader == "" || r.dialed[to.leader] || !r.dialed[follower]:
		case time.Since(to.since) >= relayDelay:
			due = append(due, relay{follower, to.leader})
		default:
			soonest = min(soonest, relayDelay-time.Since(to.since))
		}
	}
	if soonest <= relayDelay {
		next = time.After(soonest)
	}
	return due, next
}
