package gossip

import (
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"
)

// answers is what the joiner has learnt about the join list. It is replaced, but never changed.
type answers struct {
	addresses  map[string][]string  // by entry; none if it does not resolve
	joined     map[string]time.Time // see joiner.joined
	departures uint64               // joined is valid only while Gossip.departures has this value
}

// publish makes the joiner's results visible to Unanswered.
func (j *joiner) publish() {
	a := answers{addresses: map[string][]string{}, joined: maps.Clone(j.joined), departures: j.departures}
	for _, e := range j.entries {
		a.addresses[e.text] = e.addresses
	}
	j.gossip.mu.Lock()
	defer j.gossip.mu.Unlock()
	j.gossip.answers = a
}

// Unanswered returns those entries of the join list that may lead to a node that Members does not
// return. Of a name with several addresses, every address must have answered. Call Members afterwards.
func (g *Gossip) Unanswered(entries []string) []string {
	g.mu.Lock()
	a := g.answers
	g.mu.Unlock()
	v, own := g.view(), g.advertisedIP()
	isSilent := func(address string) bool {
		_, member := v.members[address]
		// Debian maps a host's own name to 127.0.1.1, where a node that binds one address does not listen.
		at, _ := netip.ParseAddrPort(address)
		isSelf := at.Addr().IsLoopback() && !own.IsLoopback() && int(at.Port()) == g.config.BindPort
		return !member && !isSelf && (a.joined[address].IsZero() || a.departures != v.departures)
	}
	return slices.DeleteFunc(slices.Clone(entries), func(entry string) bool {
		// A member may advertise a name before it resolves here.
		return slices.Contains(v.names, strings.ToLower(entry)) ||
			len(a.addresses[entry]) > 0 && !slices.ContainsFunc(a.addresses[entry], isSilent)
	})
}
