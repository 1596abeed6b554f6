package gossip

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/warrenmq/warren/cluster/internal/peer"
	"github.com/warrenmq/warren/cluster/ratelog"
)

const (
	rejoinInterval = time.Second
	// recheckInterval is how often a join entry is looked at again while its nodes are members.
	recheckInterval = 30 * time.Second
	// maxSeen limits how many absent nodes this node keeps trying to contact.
	maxSeen = 64
	// maxJoins limits the concurrent joins. An unresponsive address takes seconds to time out.
	maxJoins = 16
	// newRouteRounds is how many further rounds contact a new route. Probes failed while it was missing.
	// Without UDP, one exchange tells the member that it is suspected, and the next brings its denial.
	newRouteRounds = 2
)

// view is the set of live members at one moment.
type view struct {
	members    map[string]peer.Member // by the address at which they are reached, which replaces Gossip
	names      []string               // the named addresses of the other members
	routes     map[string]string      // see Gossip.routes, which is replaced but never changed
	departures uint64
}

func (v view) alone() bool { return len(v.members) <= 1 }

func (g *Gossip) view() view {
	g.mu.Lock()
	defer g.mu.Unlock()
	v := view{members: map[string]peer.Member{}, routes: g.routes, departures: g.departures}
	for _, m := range g.alive {
		if name := g.namedAddress(m); name != "" && m.Server != g.server {
			v.names = append(v.names, name)
		}
		m.Gossip = g.addressLocked(m)
		v.members[m.Gossip] = m
	}
	return v
}

// joinEntry is one address of the join list. Its host may be a name with several addresses.
type joinEntry struct {
	text      string
	addresses []string // from the last lookup
	err       error    // of the last lookup
	resolved  time.Time
	answered  string // the address that last answered, until it fails or the name leaves it
	repeats   int    // the remaining newRouteRounds
	// expires is zero in the join list. Other entries name members, and outlast them briefly, because a
	// member without a route seems to fail.
	expires time.Time
}

// joiner contacts every missing node from the join list or seen earlier. memberlist forgets dead
// nodes, so the two sides of a healed partition would not otherwise find each other. One goroutine
// owns it.
type joiner struct {
	gossip  *Gossip
	entries []*joinEntry
	seen    []peer.Member // the last known address of each node seen so far, most recent last
	// joined holds when each address last answered, since the last departure. A node that answered
	// is a member, even if it advertises another of its addresses.
	joined         map[string]time.Time
	departures     uint64
	started        bool // the first round has ended
	unreachableLog ratelog.Limiter
}

func newJoiner(g *Gossip, join []string) *joiner {
	j := &joiner{gossip: g, joined: map[string]time.Time{}}
	for _, text := range join {
		if text != "" {
			j.entries = append(j.entries, &joinEntry{text: text})
		}
	}
	return j
}

// round contacts the missing nodes once, concurrently.
func (j *joiner) round(ctx context.Context, list *memberlist.Memberlist) {
	g := j.gossip
	addresses, failed := j.missing(ctx, g.view())
	j.publish() // now too, because a silent address delays the round
	errs, slots := make([]error, len(addresses)), make(chan struct{}, maxJoins)
	var work sync.WaitGroup
	for i, a := range addresses {
		slots <- struct{}{}
		if ctx.Err() != nil {
			break
		}
		work.Go(func() {
			_, errs[i] = list.Join([]string{a})
			<-slots
		})
	}
	work.Wait()
	for i, err := range errs {
		if err == nil {
			j.joined[addresses[i]] = time.Now()
			continue
		}
		g.log.Debug("failed to join gossip peer", "address", addresses[i], "error", err)
		if !g.library.warnOfMismatch(err.Error(), addresses[i]) {
			failed = append(failed, strings.TrimPrefix(strings.Join(strings.Fields(err.Error()), " "),
				"1 error occurred: * "))
		}
	}
	j.updateRoutes(addresses, errs)
	j.publish()
	// Do not warn in the first round, when the other nodes may still be starting.
	if len(failed) > 0 && j.started && g.view().alone() && ctx.Err() == nil {
		j.unreachableLog.Warn(g.log, "cannot reach any other node; check that the nodes are running and that --join is correct",
			"tried", strings.Join(failed, "; "))
	}
	j.started = true
}

// updateRoutes records the results of contacting the addresses.
func (j *joiner) updateRoutes(addresses []string, errs []error) {
	answered := map[string]string{}
	for _, e := range j.entries {
		e.repeats = max(e.repeats-1, 0)
		for i, a := range addresses {
			if errs[i] == nil && slices.Contains(e.addresses, a) {
				if e.answered == "" {
					e.repeats = newRouteRounds
				}
				e.answered = a
			} else if e.answered == a {
				e.answered = ""
			}
		}
		if slices.Contains(e.addresses, e.answered) {
			answered[strings.ToLower(e.text)] = e.answered
		}
	}
	j.gossip.setRoutes(answered)
}

// missing returns the addresses to contact, and the errors of the entries that do not resolve.
func (j *joiner) missing(ctx context.Context, v view) (addresses, failed []string) {
	j.observe(v)
	absent := func(address string) bool {
		_, member := v.members[address]
		return !member && j.joined[address].IsZero()
	}
	var work sync.WaitGroup
	for _, e := range j.entries {
		if e.err != nil || v.alone() || time.Since(e.resolved) >= recheckInterval ||
			slices.ContainsFunc(e.addresses, absent) {
			work.Go(func() {
				e.addresses, e.err = j.resolve(ctx, e.text)
				e.resolved = time.Now()
			})
		}
	}
	work.Wait()
	for _, e := range j.entries {
		if addresses = append(addresses, e.addresses...); e.err != nil {
			failed = append(failed, "failed to resolve "+e.text+": "+e.err.Error())
		}
	}
	addresses = slices.DeleteFunc(addresses, func(a string) bool { return !absent(a) })
	for _, e := range j.entries {
		if route := v.routes[strings.ToLower(e.text)]; e.repeats > 0 && route != "" {
			addresses = append(addresses, route)
		}
	}
	for _, m := range j.seen {
		if _, member := v.members[m.Gossip]; !member {
			addresses = append(addresses, m.Gossip)
		}
	}
	slices.Sort(addresses)
	return slices.Compact(addresses), failed
}

// observe remembers the live members, and forgets the answers that no longer show a membership.
func (j *joiner) observe(v view) {
	for _, m := range v.members {
		j.seen = append(slices.DeleteFunc(j.seen, func(s peer.Member) bool { return s.NodeID == m.NodeID || s.Gossip == m.Gossip }), m)
	}
	j.seen = j.seen[max(0, len(j.seen)-maxSeen):]
	j.entries = slices.DeleteFunc(j.entries, func(e *joinEntry) bool { return !e.expires.IsZero() && time.Now().After(e.expires) })
	for _, name := range v.names {
		switch i := slices.IndexFunc(j.entries, func(e *joinEntry) bool { return strings.EqualFold(e.text, name) }); {
		case i < 0 && len(j.entries) < maxSeen:
			j.entries = append(j.entries, &joinEntry{text: name, expires: time.Now().Add(recheckInterval)})
		case i >= 0 && !j.entries[i].expires.IsZero():
			j.entries[i].expires = time.Now().Add(recheckInterval)
		}
	}
	if v.alone() || v.departures != j.departures {
		j.departures = v.departures
		clear(j.joined)
		for _, e := range j.entries {
			e.resolved = time.Time{}
		}
	}
	maps.DeleteFunc(j.joined, func(_ string, at time.Time) bool { return time.Since(at) >= recheckInterval })
}

// resolve returns the addresses of a join entry. If a name has both IPv4 and IPv6 addresses, it
// returns those of the family that this node advertises.
func (j *joiner) resolve(ctx context.Context, text string) (addresses []string, err error) {
	e, err := parseEndpoint(text)
	if err != nil { // like memberlist, accept a host alone
		e = endpoint{strings.Trim(text, "[]"), uint16(j.gossip.config.BindPort)}
	}
	ips, err := j.gossip.lookup(ctx, e.host, lookupWait)
	own := j.gossip.advertisedIP()
	sameFamily := func(ip netip.Addr) bool { return ip.Is4() == own.Is4() }
	hasSame := slices.ContainsFunc(ips, sameFamily)
	for _, ip := range ips {
		if !hasSame || sameFamily(ip) {
			addresses = append(addresses, netip.AddrPortFrom(ip, e.port).String())
		}
	}
	return addresses, err
}
