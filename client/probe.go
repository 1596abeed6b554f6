package client

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/warrenmq/warren/protocol/native"
)

// failedProbes holds the errors of one round of attempts to reach the leader, in order of arrival.
type failedProbes []failedProbe

type failedProbe struct {
	addr      string
	err       error
	cancelled bool // the round was over before the attempt ended
}

// sessionRefusal is a rejection of the first channel. Only the leader gives it, so it holds for the
// whole cluster.
type sessionRefusal struct{ error }

func (r sessionRefusal) Unwrap() error { return r.error }

// has reports whether err wraps an error of type E.
func has[E error](err error) bool {
	_, ok := errors.AsType[E](err)
	return ok
}

// rank orders errors by how much they tell the user; the highest is the most informative.
func (p failedProbe) rank() int {
	notLeader, responded := errors.AsType[*notLeaderError](p.err)
	switch {
	case has[sessionRefusal](p.err):
		return 7
	case has[*Error](p.err):
		return 6
	case responded && notLeader.busy:
		return 5
	case has[*mismatchError](p.err):
		return 4
	case responded:
		return 3
	case errors.Is(p.err, errNotNative):
		return 0
	case p.cancelled:
		return 1
	}
	return 2
}

// cause returns the most informative error, and the latest among equals. If that only names the
// leader, it adds why the leader failed.
func (all failedProbes) cause() error {
	var best failedProbe
	for _, p := range all {
		if best.err == nil || p.rank() >= best.rank() {
			best = p
		}
	}
	if f, ok := errors.AsType[*notLeaderError](best.err); ok && f.reason == "" {
		for _, p := range all {
			if p.addr == f.leader && !has[*notLeaderError](p.err) { // the warren command matches this text
				// The leader's error is not wrapped, because it must not end the search.
				return fmt.Errorf("%w, which cannot be reached from here: %v", best.err, p.err)
			}
		}
	}
	return best.err
}

// followers reports whether any node responded that it is not the leader, and returns the leaders
// that those nodes named.
func (all failedProbes) followers() (leaders []string, responding bool) {
	for _, p := range all {
		if f, ok := errors.AsType[*notLeaderError](p.err); ok {
			leaders = append(leaders, f.leader)
		}
	}
	return leaders, len(leaders) > 0
}

// refusesLogin reports whether the most informative error is a node's refusal of the login.
func (all failedProbes) refusesLogin() bool {
	err := all.cause()
	return errors.Is(err, ErrAccessRefused) && !has[sessionRefusal](err)
}

// endsDial returns the error with which Dial fails at once, or nil if it should try again. A TLS
// mismatch is not final while other nodes respond and do not name that node as their leader.
func (all failedProbes) endsDial() error {
	if err := all.cause(); has[*Error](err) || errors.Is(err, errNotNative) || errors.Is(err, errNoToken) {
		return err
	}
	leaders, responding := all.followers()
	for _, p := range all {
		if has[*mismatchError](p.err) && (!responding || slices.Contains(leaders, p.addr)) {
			return p.err
		}
	}
	return nil
}

// endsConnection returns the error that ends a reconnecting connection because its user has lost
// access, or nil if it should try again. members holds the cluster's advertised addresses, and last
// is the address that the connection used before.
//
// A single node may refuse a login because it is misconfigured or behind. A refusal therefore
// counts only if no node accepts the login and a majority refuses it, or if the members cannot be
// reached directly, as behind a load balancer.
func (all failedProbes) endsConnection(members []string, last string) error {
	var refusal error
	refusingMembers, lastRefuses := 0, false
	for _, p := range all {
		refused, ok := errors.AsType[*Error](p.err)
		switch {
		case !ok:
		case has[sessionRefusal](p.err):
			if deniesVhost(refused) {
				return refused
			}
			return nil
		case refused.Code == native.AccessRefused:
			refusal, lastRefuses = refused, lastRefuses || p.addr == last
			if slices.Contains(members, p.addr) {
				refusingMembers++
			}
		}
	}
	if _, responding := all.followers(); responding {
		return nil
	}
	if refusingMembers > len(members)/2 || refusingMembers == 0 && lastRefuses {
		return refusal
	}
	return nil
}

// deniesVhost reports whether the leader refused a session for lack of permission. A connection
// limit and a missing vhost have the same code but may be temporary, so only the text differs.
func deniesVhost(e *Error) bool {
	return e.Code == native.AccessRefused || e.Code == native.NotAllowed &&
		strings.HasPrefix(e.Message, "NOT_ALLOWED - access to vhost ") && strings.HasSuffix(e.Message, "'")
}

// keepRefusals replaces each throttled login with that node's refusal in the previous round, if
// any. Nodes throttle independently, so a majority may never check a login in the same round.
func (all failedProbes) keepRefusals(previous failedProbes) {
	for i, p := range all {
		if !errors.Is(p.err, ErrOverloaded) {
			continue
		}
		for _, earlier := range previous {
			if earlier.addr == p.addr && errors.Is(earlier.err, ErrAccessRefused) {
				all[i].err = earlier.err
			}
		}
	}
}

// keepDialErrors replaces the result of each unfinished attempt with the reason that its address could
// not be reached in the previous round, if any. A lookup or a dial may take longer than a round.
func (all failedProbes) keepDialErrors(previous failedProbes) {
	for i, p := range all {
		for _, earlier := range previous {
			if p.cancelled && earlier.addr == p.addr && has[net.Error](earlier.err) {
				all[i].err = earlier.err
			}
		}
	}
}
