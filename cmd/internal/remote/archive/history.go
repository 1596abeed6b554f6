package archive

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// maxClockSkew is by how much two archivers of one cluster may disagree about the time of an index.
const maxClockSkew = 10 * time.Second

// A cluster's ID is ORIGIN and random digits, or after warren recover ORIGIN-GENERATION-RANDOM.
var clusterID = regexp.MustCompile(`^([0-9a-f]{8})(?:[0-9a-f]{8}|-([0-9]{1,5})-[0-9a-f]*)$`)

// descends reports whether a cluster is another one, or has come from it by recoveries.
func descends(cluster, ancestor string) bool {
	c, a := clusterID.FindStringSubmatch(cluster), clusterID.FindStringSubmatch(ancestor)
	if c == nil || a == nil || cluster == ancestor {
		return strings.EqualFold(cluster, ancestor)
	}
	generation, _ := strconv.Atoi(c[2]) // 0 for the original
	earlier, _ := strconv.Atoi(a[2])
	return c[1] == a[1] && generation > earlier
}

// selection is empty, or CLUSTER, CHAIN or CLUSTER/CHAIN in any case.
type selection string

func (s selection) names(c *Chain) bool {
	ids := []string{c.Cluster, c.ID, string(c.id())}
	return slices.ContainsFunc(ids, func(id string) bool { return strings.EqualFold(id, string(s)) })
}

// only returns a selected chain, or the chains of a selected cluster and its descendants.
func (list Catalog) only(s selection) (Catalog, error) {
	chosen := filter(list, func(c *Chain) bool { return s == "" || s.names(c) || descends(c.Cluster, strings.ToLower(string(s))) })
	if len(chosen) == 0 {
		return nil, fmt.Errorf("the archive has no chain or cluster %q, but has %s", s, list)
	}
	return chosen, nil
}

func filter[S ~[]E, E any](all S, keep func(E) bool) S {
	return slices.DeleteFunc(slices.Clone(all), func(e E) bool { return !keep(e) })
}

// history is the chains of one cluster in which an index always means the same state. They may
// overlap, or have gaps between them.
type history struct {
	chains  Catalog
	cluster string
	span
}

// histories groups the chains, and sorts the groups by the time of their ends.
func (list Catalog) histories() (all []*history) {
	for _, c := range list {
		at := slices.IndexFunc(all, func(h *history) bool {
			return h.cluster == c.Cluster && !slices.ContainsFunc(h.chains, c.contradicts)
		})
		if at < 0 { // later chains try the newest history first
			at, all = 0, slices.Insert(all, 0, &history{cluster: c.Cluster, span: c.span})
		}
		h := all[at]
		h.chains = append(h.chains, c)
		h.include(c.first)
		h.include(c.last)
	}
	slices.Reverse(all)
	slices.SortStableFunc(all, func(a, b *history) int { return a.last.Time.Compare(b.last.Time) })
	return all
}

// contradicts reports whether the index goes back in the course of two chains, as with copied data
// directories.
func (c *Chain) contradicts(other *Chain) bool {
	return c.first.Index < other.last.Index && c.first.Time.Sub(other.last.Time) > baseRounding ||
		other.hadPassed(c.first) || other.hadPassed(c.last) || c.hadPassed(other.last)
}

// hadPassed reports whether the chain was beyond a point's index well before the point's time. Only
// a later heartbeat shows by when an object's index was reached.
func (c *Chain) hadPassed(p Point) bool {
	for i := 1; i < len(c.logs); i++ {
		if before, o := c.logs[i-1], c.logs[i]; before.Index > p.Index && o.Time.After(before.Time) {
			return p.Time.Sub(o.Time) > maxClockSkew
		}
	}
	return false
}

// covering returns the histories that a target may mean. The newest point may mean the last one, or
// any that ran beside it and that it has not replaced by a recovery.
func covering(all []*history, t Target) []*history {
	last := all[len(all)-1]
	return filter(all, func(h *history) bool {
		if t != (Target{}) {
			return h.covers(t)
		}
		replaced := h.cluster != last.cluster && descends(last.cluster, h.cluster)
		return h == last || !replaced && !last.follows(h.span)
	})
}

// plans returns the ways to reach a target, best first. If several histories cover the target, the
// selection must name one.
func (list Catalog) plans(t Target, s selection) ([]*plan, error) {
	all := list.histories()
	found := covering(all, t)
	if named := filter(found, func(h *history) bool { return slices.ContainsFunc(h.chains, s.names) }); len(named) > 0 {
		found = named
	}
	if len(found) > 1 {
		var choices Catalog
		for _, h := range found {
			choices = append(choices, h.chains...)
		}
		return nil, fmt.Errorf("different clusters or histories have %s; choose one with --chain: %s", t, choices)
	}
	if len(found) == 1 {
		if plans := found[0].plans(t); len(plans) > 0 {
			return plans, nil
		} else if t.Index > 0 {
			list = found[0].chains
		}
	}
	return nil, list.refuse(t)
}

// newer returns a chain outside a selection that continues after a plan's range, or nil.
func (list Catalog) newer(route *plan) *Chain {
	own := route.chain
	for _, c := range slices.Backward(list) {
		continues := descends(c.Cluster, own.Cluster)
		if c.Cluster == own.Cluster {
			continues = c.last.Index > route.To.Index && !c.contradicts(own) && !own.contradicts(c)
		}
		later := c.follows(route.history.span) && c.first.Time.After(own.first.Time)
		if !slices.Contains(route.history.chains, c) && (continues || later) {
			return c
		}
	}
	return nil
}

func describeNewer(c *Chain) string {
	return fmt.Sprintf("the archive has a newer point than --chain selects, in %s", Catalog{c})
}

// checkSuccession notes in a state at the newest point if its cluster is not known to continue the
// previous one. It refuses a cluster that was never used, which probably still awaits its restore.
func (list Catalog) checkSuccession(route *plan, s *State) error {
	var previous *history
	for _, h := range list.histories() {
		if route.history.follows(h.span) && !slices.Contains(h.chains, route.chain) &&
			(h.cluster == s.Cluster || !descends(s.Cluster, h.cluster)) {
			previous = h
		}
	}
	if previous == nil {
		return nil
	}
	last := slices.MaxFunc(previous.chains, func(a, b *Chain) int { return a.last.compare(b.last) })
	other := fmt.Sprintf("--chain %s selects the earlier history of cluster %s, which ends at %s", last.ID, last.Cluster, last.last)
	if s.unused() {
		return fmt.Errorf("the newest cluster has never held a message: --chain %s selects it anyway, and %s", s.Cluster, other)
	}
	s.Note = "the archive has several histories, of which this is the newest; " + other
	return nil
}
